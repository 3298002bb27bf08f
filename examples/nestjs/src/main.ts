import { NestFactory } from '@nestjs/core';
import { open } from '@loglog/loglog';
import { createBackend } from '@loglog/loglog/bullmq';
import { createAdapter } from '@loglog/loglog/socket.io';
import { setDefaultBackendFactory } from 'bullmq';
import { AppModule } from './app.module';
import { ClusterIoAdapter } from './cluster-io.adapter';

async function bootstrap(): Promise<void> {
  const loglog = await open({
    authorize: ({ action, path }) => action === 'read' && path.startsWith('public/'),
  });
  setDefaultBackendFactory(await createBackend(loglog));
  const app = await NestFactory.create(AppModule);
  app.useWebSocketAdapter(new ClusterIoAdapter(app, await createAdapter(loglog)));
  app.use('/v1/stream', loglog.streams.handler());
  app.enableShutdownHooks();
  await app.listen(process.env.PORT ?? 3000, process.env.HOST ?? 'localhost');
}

void bootstrap();
