/** Orders a stack for people, on the command line and in the console. */

/** Whether the line is a frame of a package, of Node.js or of the JavaScript engine. */
export function isLibraryFrame(line: string): boolean {
  return /^\s+at /.test(line) && /node_modules|[( ]node:|\((<anonymous>|native|index \d+)\)$/.test(line)
}

/** The lines of a stack, with the frames of libraries below those of the application. */
export function ownFramesFirst(stack: string): string[] {
  const lines = stack.split('\n')
  return [...lines.filter(line => !isLibraryFrame(line)), ...lines.filter(isLibraryFrame)]
}
