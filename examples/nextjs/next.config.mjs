export default { serverExternalPackages: ['@loglog/loglog'] };
