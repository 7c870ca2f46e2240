// Serves the built site on this machine. PORT=0 picks a free port.
import { serve } from "../tests/js/support/server.mjs";
import { MOUNTS } from "./content.mjs";

const { url } = await serve({ port: Number(process.env.PORT || 8081), mounts: MOUNTS });
console.log(`The documentation is at ${url} (Ctrl+C stops the server)`);
