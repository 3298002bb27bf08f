import { open } from '@loglog/loglog';

const authorize = ({ action, path }) => action === 'read' && path.startsWith('public/');
const handle = async (request) => (await open({ authorize })).streams.fetch(request);
export { handle as GET, handle as HEAD, handle as PUT, handle as POST, handle as DELETE };
