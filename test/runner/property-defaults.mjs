/** Sets the defaults of property tests. Only a soak draws new seeds, so that other runs give the same result each time. */
import fc from 'fast-check'

const effort = process.env.PERDURE_TEST_EFFORT
fc.configureGlobal({ numRuns: effort === 'short' ? 25 : 100, ...(effort !== 'soak' && { seed: 1 }) })
