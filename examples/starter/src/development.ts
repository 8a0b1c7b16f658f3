/** `npm run dev` loads this first. In development, Perdure reports a mutated context. */
process.env.NODE_ENV ??= 'development'
