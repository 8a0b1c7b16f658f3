/** npm takes the flags before `--` for itself, and passes them on only as environment variables. */

/** @throws if npm has taken a flag that begins with one of these names, since the run would ignore it */
export function refuseTakenFlags(command, names) {
  const taken = Object.keys(process.env)
    .filter(key => names.some(name => key.startsWith(`npm_config_${name}`)))
    .map(key => `--${key.slice('npm_config_'.length).replaceAll('_', '-')}`)
  if (taken.length > 0)
    throw new Error(`npm has taken ${taken.join(', ')} for itself: put the arguments after '${command} --'`)
}
