import type { INestApplication } from '@nestjs/common';
import { IoAdapter } from '@nestjs/platform-socket.io';
import type { Server, ServerOptions } from 'socket.io';

/** Connects the gateways of all instances of the application. */
export class ClusterIoAdapter extends IoAdapter {
  constructor(
    app: INestApplication,
    private readonly adapter: ServerOptions['adapter'],
  ) {
    super(app);
  }

  override createIOServer(port: number, options?: ServerOptions): Server {
    const server: Server = super.createIOServer(port, options);
    return server.adapter(this.adapter);
  }
}
