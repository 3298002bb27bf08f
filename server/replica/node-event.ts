/** What a node tells the application that embeds it. */
import type { LeaderChange } from '../../proto/node-status.js';

export type NodeEvent =
  | { readonly type: 'leader'; readonly change: LeaderChange }
  /** The node cannot write: its disk is full. */
  | { readonly type: 'degraded'; readonly reason: string }
  | { readonly type: 'recovered' };

export type OnNodeEvent = (event: NodeEvent) => void;
