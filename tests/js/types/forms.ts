/** `forms` fits both senders, and the element is known by its tag name. */
import { createOfflineFetch } from "pocket-broker/fetch";
import { forms } from "pocket-broker/forms";
import { replay } from "pocket-broker/http";
import "pocket-broker/unsent";

replay(forms());
const list = document.createElement("pocket-unsent");
list.offline = createOfflineFetch("site", { match: "/", ...forms({ user: 7 }) });
list.label = (row) => row.body.url;
// @ts-expect-error: there is no such text
list.texts = { again: "Again" };
