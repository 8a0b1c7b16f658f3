/** Thrown when a fixture uses a construct that XState lacks. */
export class NotConvertible extends Error {
  constructor(construct: string) {
    super(construct)
    this.name = 'NotConvertible'
  }
}
