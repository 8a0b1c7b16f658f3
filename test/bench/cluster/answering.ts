/** The side of a child process that answers the requests of a `Peer`. */

/** Registers a handler for each request name. */
export function answering(answers: Readonly<Record<string, () => unknown>>): void {
  process.on('message', (question: string) => {
    void Promise.resolve(answers[question]?.()).then(answer => process.send?.({ answer }))
  })
  process.send?.({ answer: 'ready' })
}
