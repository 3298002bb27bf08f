import type { Connection, Transport } from './transport.js';

/** Keeps one connection per address, until its last user has closed it. */
export function sharedTransport(transport: Transport): Transport {
  const open = new Map<string, { readonly connection: Connection; users: number }>();
  return {
    open(address) {
      const shared = open.get(address) ?? { connection: transport.open(address), users: 0 };
      open.set(address, shared);
      shared.users += 1;
      const transferredBytes = shared.connection.transferredBytes?.bind(shared.connection);
      const confirms = shared.connection.confirms?.bind(shared.connection);
      return {
        service: shared.connection.service,
        ...(transferredBytes !== undefined && { transferredBytes }),
        ...(confirms !== undefined && { confirms }),
        close() {
          shared.users -= 1;
          if (shared.users > 0) return;
          open.delete(address);
          shared.connection.close();
        },
      };
    },
  };
}
