/** The manual's recipe for erasing a person, loaded from its page. */
import type { AnyDefinition, Client, Mentions } from '#runtime/index.ts'
import { importPage } from './import-page.ts'

interface Recipe {
  erasePerson(
    client: Pick<Client, 'mentions' | 'actor'>,
    owners: readonly { definition: Pick<AnyDefinition, 'type'>; field: string; text: string }[],
    otherTexts?: readonly string[],
  ): Promise<Mentions>
}

export const { erasePerson }: Recipe = await importPage<Recipe>('docs/operate/retention.md')
