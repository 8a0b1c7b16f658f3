import { MemoryJournal } from '#test/support/memory-journal.js'
import { journalContract } from './journal.contract.js'

journalContract('MemoryJournal', { open: () => new MemoryJournal(), dispose: () => {} })
