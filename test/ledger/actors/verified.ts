/** The module that `perdure verify --actors` loads. `LEDGER_CODE` holds the code and the settings of the run. */
import { Outside } from '../outside.ts'
import { definitions } from './definitions.ts'

const { code, settings } = JSON.parse(process.env.LEDGER_CODE!)
const all = definitions(new Outside(), code, settings)

export const { order, job, teller, wallet, shipment, account, tab, thinker, bill, renewal, lease, dossier } =
  all
export const { errand, charge, tally, voucher, invoice, parcel, payroll, courier, letter, quote, echo } = all
export const { coupon, helpdesk, invitation, seat, basket, permit } = all
