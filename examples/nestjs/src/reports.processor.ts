import { setTimeout as sleep } from 'node:timers/promises';
import { Processor, WorkerHost } from '@nestjs/bullmq';
import type { Job } from 'bullmq';

export interface Report {
  readonly title: string;
  readonly pages: number;
}

/** The jobs of a killed instance run again after about 10 seconds. */
@Processor('reports', {
  concurrency: 8,
  lockDuration: 8000,
  stalledInterval: 2000,
  maxStalledCount: 5,
})
export class ReportsProcessor extends WorkerHost {
  async process(job: Job<Report>): Promise<string> {
    const { title, pages } = job.data;
    if (!(pages > 0)) throw new Error(`${title} has no pages`);
    for (let page = 1; page <= pages; page += 1) {
      await sleep(100);
      await job.log(`rendered page ${page}`);
      await job.updateProgress(Math.round((100 * page) / pages));
    }
    return `${title}.pdf`;
  }
}
