/** A process's link to one owner, from the greeting to its end. */
import { assert, LogLogError } from '../../proto/errors.js';
import type { FromOwner, Greeting, LinkToOwner, OwnerControl } from '../link/link.js';
import type { Route } from '../link/route.js';

/**
 * connecting → greeted → serving → leaving → closed. `serving` is skipped if the owner fails to start, or is refused or
 * asked to yield. `leaving` is skipped if the owner is killed.
 */
type State = 'connecting' | 'greeted' | 'serving' | 'leaving' | 'closed';

/** The messages that concern more than this link. */
export type OwnerNews = Exclude<OwnerControl, { type: 'beat' | 'answered' }>;

export class OwnerLink {
  readonly link: LinkToOwner;
  /** Whether the owner is a contender of this process. */
  readonly isOwn: boolean;
  state: State = 'connecting';
  greeting: Greeting | undefined;
  /** Set once calls are sent to this owner. */
  route: Route | undefined;
  /** The owner's last word, if it has handed over. */
  departure: { readonly hasSuccessor: boolean } | undefined;
  /** Beats without a message. Counting them ignores pauses of this process. */
  silentBeats = 0;

  constructor(link: LinkToOwner, isOwn: boolean) {
    this.link = link;
    this.isOwn = isOwn;
  }

  /** `onClose` is called before the calls in flight fail, so that their retries go to the next owner. */
  listen(onNews: (news: OwnerNews) => void, onClose: () => void): void {
    this.link.listen(
      (message) => this.#received(message, onNews),
      () => {
        this.state = 'closed';
        onClose();
        this.route?.abandon(this.#endReason());
      },
    );
  }

  serve(route: Route): void {
    assert(this.state === 'greeted' && !route.isBound, 'a route leads to one owner');
    this.state = 'serving';
    this.route = route;
    route.bind(this.link);
  }

  #received(message: FromOwner, onNews: (news: OwnerNews) => void): void {
    this.silentBeats = 0;
    switch (message.type) {
      case 'greeting':
        assert(this.state === 'connecting', 'an owner greets once');
        [this.state, this.greeting] = ['greeted', message];
        return onNews(message);
      case 'leaving':
        [this.state, this.departure] = ['leaving', message];
        return onNews(message);
      case 'answered':
        return this.route?.channel.withdrawRelays(this.#endReason());
      case 'ready':
      case 'event':
      case 'prepare':
      case 'attached':
      case 'failed':
        return onNews(message);
      case 'beat':
        return;
      default:
        this.route?.deliver(message);
    }
  }

  #endReason(): LogLogError {
    const hasStopped = this.isOwn && this.departure === undefined;
    const reason = hasStopped ? 'the node has stopped' : 'the owner of the data directory has left';
    return new LogLogError('SHUTTING_DOWN', reason);
  }
}
