/**
 * Whatever an operator does on one host of three, the other two keep serving, and no acknowledged entry is lost. The wrong
 * host serves correctly, or says why it does not. Each seed draws one combination of mistakes.ts.
 */
import t from 'tap';
import { drawnMistakes, testMistakes } from './make-mistakes.js';

/** Every run has the most natural mistake, and an incomplete repair of it. */
const fixed = (['restored', 'restored, and emptied except for logs/'] as const).map(
  (directory) => ['always', { number: 1, directory, variables: 'right', stop: 'kill' }] as const,
);

testMistakes(t, [...fixed, ...drawnMistakes('first')]);
