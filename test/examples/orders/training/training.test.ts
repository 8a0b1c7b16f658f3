import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { scoreCurves } from '#examples/orders/actors/fraud-curves.js'
import { rankingOf, thresholdsFor } from '#examples/orders/training/evaluation.js'
import { Examples } from '#examples/orders/training/examples.js'
import { fitCurves } from '#examples/orders/training/fit.js'
import { ordersOfFile } from '#examples/orders/training/from-file.js'
import { readOptions } from '#examples/orders/training/options.js'
import { describeSignals } from '#examples/orders/training/report.js'
import { temporaryDirectory } from '#test/support/journal-files.js'

const { path, remove } = temporaryDirectory()
after(remove)

async function examplesOf(content: string | Buffer, ...flags: string[]) {
  writeFileSync(join(path, 'orders.csv'), content)
  const examples = new Examples()
  for await (const order of ordersOfFile(readOptions([join(path, 'orders.csv'), ...flags])!, () => () => {}))
    examples.add(order)
  return examples
}

const clean = `id,time,customer,amount,card,fraud,reported_at
1,2026-03-01 10:00,ann,1200.50,k,1,2026-03-20 12:00
2,2026-03-20 11:00,bo,20,k,0,
3,2026-03-20 13:00,ann,30,k,1,
4,2026-03-27 12:00,cy,40,k,0,
5,2026-03-27 14:00,cy,50,k,0,`

test('a chargeback is a feature only after its report, or without that time after the delay', async () => {
  const examples = await examplesOf(clean, '--signals', 'card', '--label-delay', '7d')
  const feature = (name: string) => examples.list.map(one => examples.inputsOf(one)[name]!.toFixed(1))
  assert.deepEqual(feature('card.chargebacksMonth'), ['0.0', '0.0', '1.0', '0.8', '1.8'])
  assert.deepEqual(feature('chargebacksMonth'), ['0.0', '0.0', '1.0', '0.0', '0.0'])

  const { earlier } = examples.split(7 * 86_400_000, Date.UTC(2030, 0))
  assert.deepEqual(
    examples.list.map(one => one.isFraud),
    [true, false, true, undefined, undefined],
  )
  assert.throws(
    () => examples.samplesOf(earlier),
    /needs 50 frauds and 50 good orders, but its part has 2 and 1/,
  )
})

test('a file as a spreadsheet saves it gives the result of the clean one', async () => {
  const saved = `\uFEFFOrders in March\r
Order ID;Created At;Customer ID;Total;Card Fingerprint;Is Fraud;Chargeback At\r
5;27/03/2026 14:00;cy;50,00;K;no;\r
1;01/03/2026 10:00;ann;1.200,50; k ;Yes;20/03/2026 12:00\r
;;;;;;\r
2;20/03/2026 11:00;bo;20;k;;\r
3;20/03/2026 13:00;ann;30;K;TRUE;\r
2;20/03/2026 11:00;bo;20;k;;\r
4;27/03/2026 12:00;cy;40;k;FALSE;\r
`
  const read = await examplesOf(Buffer.from(saved, 'utf16le'), '--signals', 'Card=Card Fingerprint')
  assert.deepEqual(read, await examplesOf(clean, '--signals', 'card'))
})

test('a file or an option that cannot be used is refused with its cause', async () => {
  await assert.rejects(examplesOf('id,time,customer,amount\n1,2026-03-01,ann,1'), /expected a column 'fraud'/)
  await assert.rejects(examplesOf(clean, '--signals', 'ip'), /a column 'ip', which --signals names/)
  await assert.rejects(examplesOf(clean.replace('k,0', 'k,maybe')), /orders\.csv:3: expected 1 or 0.*'maybe'/)
  await assert.rejects(
    examplesOf(clean.replace('03-20 12', '02-20 12')),
    /orders\.csv:2: expected a time after/,
  )
  await assert.rejects(examplesOf(clean, '--label-delay', 'soon'), /--label-delay: expected days/)
  await assert.rejects(examplesOf(clean, '--to', '1.8.2018'), /--to: /)
})

test('labels may be TRUE and FALSE in the language of a spreadsheet', async () => {
  const expected = await examplesOf(clean)
  for (const [yes, no] of [
    ['WAHR', 'FALSCH'],
    ['VRAI', 'FAUX'],
    ['VERDADERO', 'FALSO'],
  ])
    assert.deepEqual(
      await examplesOf(clean.replaceAll('k,1', `k,${yes}`).replaceAll('k,0', `k,${no}`)),
      expected,
    )
})

test('no output replaces the present model or the source, and a missing directory is refused at once', () => {
  const refused = (flags: string[], message: RegExp, env = {}) =>
    assert.throws(() => readOptions(['orders.csv', ...flags], env), message)
  refused(['--out', 'model.json'], /--out would overwrite the present model/, { FRAUD_MODEL: './model.json' })
  refused(['--out', 'model.json', '--present', 'model.json'], /--out would overwrite the present model/)
  refused(['--features', 'orders.csv'], /--features would overwrite SOURCE/)
  refused(['--out', join(path, 'models/new.json')], /--out: there is no directory '.*models'/)
  assert.equal(
    readOptions(['data', '--out', 'new.json'], { FRAUD_MODEL: 'model.json' })!.present,
    'model.json',
  )
})

test('the report names the signals of a model, or says how to give it some', () => {
  const described = (...inputs: string[]) =>
    describeSignals({ curves: inputs.map(input => ({ input, x: [0, 1], y: [0, 1] })) })
  assert.match(described('amount', 'card.ordersDay', 'card.ordersHour', 'ip.ordersDay'), /names: card, ip\.$/)
  assert.match(described('amount'), /no signals.*--signals/)
})

test('the fitted curves give each kind of order its share of fraud, and the reasons for it', () => {
  const kind = (inputs: Record<string, number>, good: number, frauds: number) => [
    ...Array(good / 10).fill({ inputs, isFraud: false, weight: 10 }),
    ...Array(frauds).fill({ inputs, isFraud: true, weight: 1 }),
  ]
  const samples = [
    ...kind({ amount: 10, same: 1, shared: 1 }, 9_900, 100),
    ...kind({ amount: 500, same: 1 }, 900, 100),
    ...kind({ amount: 10, same: 1, shared: 9 }, 100, 100),
  ]
  const model = { name: '', reviewFrom: 1, rejectFrom: 1, ...fitCurves(samples, () => {}) }
  assert.deepEqual(
    model.curves.map(({ input }) => input),
    ['amount', 'shared'],
  )
  const scored = (inputs: Record<string, number>) => {
    const { probability, reasons } = scoreCurves(model, inputs)
    return [probability.toFixed(2), ...reasons.map(({ signal }) => signal)]
  }
  assert.deepEqual(scored({ amount: 10, shared: 1 }), ['0.01'])
  assert.deepEqual(scored({ amount: 1e6 }), ['0.10', 'amount'])
  assert.deepEqual(scored({ amount: 10, shared: 9 }), ['0.50', 'shared'])
})

test('average precision and AUC count equal scores as one step', () => {
  const scored = [
    [0.9, true],
    [0.5, false],
    [0.5, true],
    [0.1, false],
  ] as const
  assert.deepEqual(rankingOf(scored), { averagePrecision: (1 + 2 / 3) / 2, auc: 3.5 / 4 })
})

test('the thresholds send no more orders to a person than asked for', () => {
  const probabilities = [0.95, 0.8, 0.7, 0.4, 0.3, 0.3, ...Array(94).fill(0.001)]
  assert.deepEqual(thresholdsFor(probabilities, 4), { reviewFrom: 0.3001, rejectFrom: 0.9 })
  assert.deepEqual(thresholdsFor(probabilities, 1), { reviewFrom: 0.4001, rejectFrom: 0.7001 })
  assert.deepEqual(thresholdsFor(probabilities, 0), { reviewFrom: 0.5, rejectFrom: 0.5 })
  assert.deepEqual(thresholdsFor(probabilities, 1_000), { reviewFrom: 0.0354, rejectFrom: 0.9 })
})
