/** Simulated clients are rarely busy enough for trials, so this policy takes any level for any batch. */
import type { Level } from '../../../client/write/fan-out.js';
import { FanOut, levels } from '../../../client/write/fan-out.js';
import type { Clock } from '../../../common/clock.js';
import type { Dice } from './dice.js';

export class ErraticFanOut extends FanOut {
  readonly #dice: Dice;

  constructor(clock: Clock, dice: Dice) {
    super(clock);
    this.#dice = dice;
  }

  override get level(): Level {
    return this.#dice.pick(levels);
  }
}
