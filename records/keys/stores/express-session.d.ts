/** The application installs this package. The declaration is not published, so it cannot conflict with the real types. */
declare module 'express-session' {
  const session: { readonly Store: unknown };
  export = session;
}
