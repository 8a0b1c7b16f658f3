/** What needs an operator. */
import { useQuery } from '../../api/queries.js'
import { Empty, Loaded } from '../../ui/states.js'
import { ActorLink, Text } from '../../ui/text.js'
import { Card, Table, View } from '../../ui/view.js'

export function ProblemsView() {
  return (
    <View title="Problems">
      <Card title="Retrying" isFlush>
        <Loaded query={useQuery('list', { retrying: true })}>
          {actors =>
            actors.length === 0 ? (
              <Empty title="No activity is retrying" icon="check" tone="success" />
            ) : (
              <Table
                label="Retrying actors"
                rows={actors}
                rowKey={actor => actor.id}
                columns={[
                  { title: 'Actor', cell: actor => <ActorLink address={actor.id} /> },
                  { title: 'Version', cell: actor => <Text>{actor.version}</Text> },
                ]}
              />
            )
          }
        </Loaded>
      </Card>
    </View>
  )
}
