/** Sets the defaults of property tests. Only a soak gives them other seeds, so that other runs have the same result each time. */
import * as fc from 'fast-check'

const { PERDURE_TEST_EFFORT: effort, PERDURE_TEST_SEED: seed = 1 } = process.env
fc.configureGlobal({ numRuns: effort === 'short' ? 25 : 100, seed: Number(seed) })
