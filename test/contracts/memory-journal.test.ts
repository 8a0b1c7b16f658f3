import { MemoryJournal } from '#test/support/memory-journal.ts'
import { journalContract } from './journal.contract.ts'

journalContract('MemoryJournal', { open: () => new MemoryJournal(), dispose: () => {} })
