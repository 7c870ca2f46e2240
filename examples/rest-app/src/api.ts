import "pocket-broker/unsent";
import { createRest } from "./rest";

const user = (): string | null => localStorage.getItem("user");
export const headers = (): Record<string, string> => ({
  Accept: "application/json",
  Authorization: `Bearer ${user()}`,
});
export const rest = createRest({ collections: ["/api/tasks"], user, headers });

const panel = document.createElement("pocket-unsent");
panel.offline = rest.offline;
panel.label = ({ body }) => decodeURIComponent(body.headers["local-label"] ?? "");
document.body.prepend(panel); // or wherever your users will see it

// A page belongs to one user, and another tab may sign in the next.
addEventListener("storage", () => {
  if (user() !== rest.owner) location.reload();
});
