/** Returns a view of an object in which some members are replaced. It also works for an object with private fields. */

export function withOverrides<Of extends object>(original: Of, own: Partial<NoInfer<Of>>): Of {
  return new Proxy(original, {
    get(target, name) {
      if (Object.hasOwn(own, name)) return Reflect.get(own, name)
      const value: unknown = Reflect.get(target, name, target)
      // A method of the class is bound to the original, because the proxy does not have its private fields.
      return typeof value === 'function' && !Object.hasOwn(target, name) ? value.bind(target) : value
    },
  })
}
