/** Finds the variables that were probably meant as settings. A misspelled setting would have its default in silence. */

/** Other programs have variables that are one letter away from a plain word, such as PROVIDER or REPLICA. */
const isDistinctive = (name: string): boolean => name.includes('_') || name === 'GATEWAY' || name === 'SHADOW'

/**
 * Returns a complaint about each variable whose name is one typing error away from that of a missing setting. An empty
 * setting is not missing, so a shop can keep such a variable for another purpose.
 */
export function findMisspelledSettings(env: NodeJS.ProcessEnv, settingNames: readonly string[]): string[] {
  const missing = settingNames.filter(name => isDistinctive(name) && env[name] === undefined)
  const unknown = Object.keys(env).filter(name => env[name] && !settingNames.includes(name))
  return unknown.flatMap(name => {
    const meant = missing.find(setting => isWithinOneTypo(name.toUpperCase(), setting))
    if (meant === undefined) return []
    return `${name} is no setting: rename it to ${meant}. If you need it for something else, also set ${meant}, which may be empty`
  })
}

/** A typing error adds, drops or changes a letter, or swaps two neighbors. */
function isWithinOneTypo(one: string, other: string): boolean {
  let at = 0
  while (at < one.length && one[at] === other[at]) at++
  const haveSameRest = (skipInOne: number, skipInOther: number): boolean =>
    one.slice(at + skipInOne) === other.slice(at + skipInOther)
  const areSwapped = one[at] === other[at + 1] && one[at + 1] === other[at] && haveSameRest(2, 2)
  return haveSameRest(1, 0) || haveSameRest(0, 1) || haveSameRest(1, 1) || areSwapped
}
