/** build.mjs defines it. */
declare const PACKAGE_VERSION: string;

/** Each bundle has its own copy, so two that were downloaded at different times can compare theirs. */
export const VERSION: string = PACKAGE_VERSION;
