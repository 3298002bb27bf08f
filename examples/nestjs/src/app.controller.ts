import { InjectFlowProducer, InjectQueue } from '@nestjs/bullmq';
import type { OnModuleInit } from '@nestjs/common';
import { Body, Controller, Post } from '@nestjs/common';
import { FlowProducer, Queue } from 'bullmq';
import { AppGateway } from './app.gateway';
import type { Report } from './reports.processor';

@Controller()
export class AppController implements OnModuleInit {
  constructor(
    @InjectQueue('reports') private readonly reports: Queue<Report>,
    @InjectFlowProducer('books') private readonly books: FlowProducer,
    private readonly gateway: AppGateway,
  ) {}

  async onModuleInit(): Promise<void> {
    const template = { name: 'report', data: { title: 'Annual report', pages: 3 } };
    await this.reports.upsertJobScheduler('annual', { pattern: '0 6 1 1 *' }, template);
  }

  @Post('reports')
  async addReport(@Body() report: Report, @Body('delay') delay = 0): Promise<{ id?: string }> {
    const { id } = await this.reports.add('report', report, { delay });
    return { id };
  }

  /** The book is rendered after all of its chapters. */
  @Post('books')
  async addBook(@Body() book: { title: string; chapters: Report[] }): Promise<{ id?: string }> {
    const { job } = await this.books.add({
      name: 'book',
      queueName: 'reports',
      data: { title: book.title, pages: 1 },
      children: book.chapters.map((data) => ({ name: 'chapter', queueName: 'reports', data })),
    });
    return { id: job.id };
  }

  @Post('announcements')
  announce(@Body('text') text: string): Promise<void> {
    return this.gateway.announce(text);
  }
}
