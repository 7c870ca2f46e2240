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

// A page belongs to one user. Another tab may sign in the next, and Back may restore the last one's page.
for (const type of ["storage", "pageshow"]) {
  addEventListener(type, () => {
    if (user() === rest.owner) return;
    document.body.style.display = "none";
    location.reload();
  });
}
