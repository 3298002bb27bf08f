import { OnQueueEvent, QueueEventsHost, QueueEventsListener } from '@nestjs/bullmq';
import { AppGateway } from './app.gateway';

@QueueEventsListener('reports')
export class ReportsListener extends QueueEventsHost {
  constructor(private readonly gateway: AppGateway) {
    super();
  }

  /** Every instance receives the event, and tells its own clients. */
  @OnQueueEvent('completed')
  onCompleted({ jobId, returnvalue }: { jobId: string; returnvalue: string }): void {
    this.gateway.server.local.emit('report', { id: jobId, file: returnvalue });
  }
}
