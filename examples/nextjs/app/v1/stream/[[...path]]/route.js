import { open } from '@loglog/loglog';

async function handle(request) {
  const { streams } = await open();
  return streams.fetch(request);
}
export { handle as GET, handle as HEAD, handle as PUT, handle as POST, handle as DELETE };
