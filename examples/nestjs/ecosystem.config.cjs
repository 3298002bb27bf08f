// PM2 waits for a new instance to listen before it stops an old one, and then lets running jobs finish.
const timeouts = { listen_timeout: 60_000, kill_timeout: 40_000 };

module.exports = {
  apps: [
    { name: 'web', script: 'dist/main.js', instances: 4, exec_mode: 'cluster', ...timeouts },
    { name: 'worker', script: 'dist/worker.js', ...timeouts },
  ],
};
