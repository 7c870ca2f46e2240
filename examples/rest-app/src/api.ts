import "pocket-broker/unsent";
import { createRest } from "./rest";

const user = (): string | null => localStorage.getItem("user");
export const headers = (): Record<string, string> => ({
  Accept: "application/json",
  Authorization: `Bearer ${user()}`,
});
export const rest = createRest({ collections: ["/api/tasks"], user, headers });

const panel = document.body.appendChild(document.createElement("pocket-unsent"));
panel.offline = rest.offline;
panel.label = ({ body }) => decodeURIComponent(body.headers["local-label"] ?? "");
panel.style.cssText = "position: sticky; bottom: 0; z-index: 9; max-height: 40vh; overflow: auto; background: Canvas";

// A page belongs to one user, and another tab may sign in the next.
addEventListener("storage", () => {
  if (user() !== rest.owner) location.reload();
});
