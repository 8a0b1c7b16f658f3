/**
 * Keeps a carrier's report that names a shipment which the purchase does not list, such as a tracking number. The order
 * cannot tell which goods have left, so it does not act on the report, and the staff gets a case.
 */
import type { OrderContext } from './context.ts'
import type { OrderEvent } from './events.ts'

type Reports = NonNullable<OrderContext['unmatchedReports']>

/** One case is enough to alert the staff, so a shop that keeps sending new names does not fill the context. */
const reportsMax = 64

export const isListed = ({ purchase }: OrderContext, shipment: string): boolean =>
  purchase?.shipments.some(({ seller }) => seller === shipment) ?? false

/** Returns the order's unmatched reports with this event, or undefined if the event does not add one. */
export function addUnmatchedReport(context: OrderContext, event: OrderEvent): Reports | undefined {
  if (!('checksShipment' in event) || event.shipment === undefined) return undefined
  const { shipment, at } = event
  const { unmatchedReports: reports = [] } = context
  if (isListed(context, shipment) || reports.length >= reportsMax) return undefined
  return reports.some(report => report.shipment === shipment) ? undefined : [...reports, { shipment, at }]
}

export const caseIdOfReport = ({ shipment }: Reports[number]): string => `unknownShipment:${shipment}`

/** The reports that the purchase does not explain, and whose cases the staff has not closed. */
export function unknownShipments(context: OrderContext): Reports {
  const { purchase, unmatchedReports = [], closedCases = [] } = context
  if (purchase === undefined) return []
  return unmatchedReports.filter(
    report => !isListed(context, report.shipment) && !closedCases.includes(caseIdOfReport(report)),
  )
}
