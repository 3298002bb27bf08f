/** The names of the `LOGLOG_S3_NAME_*` variables, which configure one S3 provider. */

const settings = [
  'URL',
  'ENDPOINT_URL',
  'REGION',
  'FORCE_PATH_STYLE',
  'ACCESS_KEY_ID',
  'SECRET_ACCESS_KEY',
  'SESSION_TOKEN',
  'PROFILE',
] as const;

export type ProviderSetting = (typeof settings)[number];

const pattern = new RegExp(`^LOGLOG_S3_([A-Z0-9]+)_(?:${settings.join('|')})$`);

export function providerVariable(provider: string, setting: ProviderSetting): string {
  return `LOGLOG_S3_${provider}_${setting}`;
}

/** The name of the provider; undefined for any other variable. */
export function parseProviderVariable(variable: string): string | undefined {
  return pattern.exec(variable)?.[1];
}
