/** Vite copies the file to its output, and gives its URL. */
declare module "*?url" {
  const url: string;
  export default url;
}
