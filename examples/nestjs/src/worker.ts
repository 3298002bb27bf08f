import { BullModule } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { open } from '@loglog/loglog';
import { createBackend } from '@loglog/loglog/bullmq';
import { setDefaultBackendFactory } from 'bullmq';
import { ReportsProcessor } from './reports.processor';

@Module({
  imports: [BullModule.forRoot({ connection: {} }), BullModule.registerQueue({ name: 'reports' })],
  providers: [ReportsProcessor],
})
class WorkerModule {}

/** A process without a web server, on the same data directory as main.ts. */
async function bootstrap(): Promise<void> {
  setDefaultBackendFactory(await createBackend(await open()));
  const app = await NestFactory.createApplicationContext(WorkerModule);
  app.enableShutdownHooks();
}

void bootstrap();
