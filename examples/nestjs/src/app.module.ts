import { BullMQAdapter } from '@bull-board/api/bullMQAdapter';
import { ExpressAdapter } from '@bull-board/express';
import { BullBoardModule } from '@bull-board/nestjs';
import { BullModule } from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { AppController } from './app.controller';
import { AppGateway } from './app.gateway';
import { ReportsListener } from './reports.listener';
import { ReportsProcessor } from './reports.processor';

@Module({
  imports: [
    BullModule.forRoot({
      connection: {},
      defaultJobOptions: { removeOnComplete: { age: 3600 }, removeOnFail: 1000 },
    }),
    BullModule.registerQueue({ name: 'reports' }),
    BullModule.registerFlowProducer({ name: 'books' }),
    BullBoardModule.forRoot({
      route: '/queues',
      adapter: ExpressAdapter,
      boardOptions: { uiConfig: { hideRedisDetails: true } },
    }),
    BullBoardModule.forFeature({ name: 'reports', adapter: BullMQAdapter }),
  ],
  controllers: [AppController],
  providers: [AppGateway, ReportsListener, ReportsProcessor],
})
export class AppModule {}
