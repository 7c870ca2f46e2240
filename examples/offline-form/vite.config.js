// pocket-broker needs no configuration. This only stands in for your server, and prints what it receives.
function api(server) {
  server.middlewares.use("/api/feedback", async (request, response, next) => {
    try {
      const form = await new Response(request, { headers: request.headers }).formData();
      console.log(`received ${request.headers["idempotency-key"]}: ${form.get("message")}`);
      if (form.get("message") === "spam") response.writeHead(422, { "Content-Type": "text/plain" }).end("That looks like spam.");
      else response.writeHead(204).end();
    } catch (error) {
      next(error);
    }
  });
}

export default { plugins: [{ name: "api", configureServer: api, configurePreviewServer: api }] };
