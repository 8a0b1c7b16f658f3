/** Preloaded into the order service: adds the parameter `ms` of this module's URL to the time of `Date`. */
const shiftMs = Number(new URL(import.meta.url).searchParams.get('ms'))
const { now } = Date
const shiftedNow = () => now() + shiftMs

Date.now = shiftedNow
globalThis.Date = new Proxy(Date, {
  construct: (date, args, target) => Reflect.construct(date, args.length > 0 ? args : [shiftedNow()], target),
})
