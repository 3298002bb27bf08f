/** The file that keeps a private directory out of Git. A directory that has nothing else counts as empty. */
export const ignoreFileName = '.gitignore';
