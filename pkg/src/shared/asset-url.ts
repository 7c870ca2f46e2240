// The URL of a file that Vite has copied.

/** The URL may lack an origin, and a CDN may serve the scripts. Without `import.meta`, only a stack trace names this script's origin. */
export function assetUrl(url: string): string | URL {
  // The first URL is this script's, whatever its scheme. Later ones are its callers'.
  const origin = new Error().stack?.match(/[\w-]+:\/\/[^/\s]*/)?.[0];
  return origin?.startsWith("http") ? new URL(url, origin) : url;
}
