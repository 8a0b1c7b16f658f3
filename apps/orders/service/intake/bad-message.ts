export class BadMessage extends Error {
  override name = 'BadMessage'
}
