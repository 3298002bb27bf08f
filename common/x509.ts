/** The X.509 library. The build copies it into this module (scripts/inline-packages.mjs). */
export * from '@peculiar/x509';
