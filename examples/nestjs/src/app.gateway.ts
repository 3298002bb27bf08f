import { WebSocketGateway, WebSocketServer } from '@nestjs/websockets';
import type { Server } from 'socket.io';

@WebSocketGateway({ connectionStateRecovery: {} })
export class AppGateway {
  @WebSocketServer() readonly server!: Server;

  /** Resolves when the announcement is stored, so that a client that reconnects receives it too. */
  async announce(text: string): Promise<void> {
    this.server.emit('announcement', text);
    // `emit` does not wait. Broadcasts are stored in order, so a later one to an empty room confirms it.
    await this.server.to('empty').timeout(10_000).emitWithAck('confirm');
  }
}
