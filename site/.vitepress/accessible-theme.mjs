// Corrects ARIA mistakes in VitePress's default theme, which has no options for them. Edits keep the components out of this repository.
import { basename } from "node:path";

const EDITS = {
  // The visible text is the name. A narrow screen shows only the icon, and then the title is.
  "VPNavBarSearchButton.vue": [[/ :aria-label=/, " :title="]],
  "NotFound.vue": [[/:aria-label=".*?"/, ""], [/class="NotFound"/, '$& role="main"']],
  "VPLocalSearchBox.vue": [
    // It is a dialog, not a button.
    [/role="button".*?aria-haspopup="listbox"/s, 'role="dialog" aria-modal="true"'],
    // An option may not contain a link, so the link is the option.
    [/(:id="'localsearch-item-'.*?role="option")\s*>\s*<a/s, 'role="none"><a $1'],
    [/:aria-label="\[\.\.\.p\.titles.*/, ""],
    // A label needs a role.
    [/<kbd :aria-label/g, '<kbd role="img" :aria-label'],
  ],
};

/** A Vite plugin. It fails the build when an update of VitePress has made an edit obsolete. */
export const accessibleTheme = {
  name: "accessible-theme",
  enforce: "pre",
  transform: (source, id) => EDITS[basename(id)]?.reduce((text, [pattern, replacement]) => {
    if (text.search(pattern) < 0) throw new Error(`${id} no longer matches ${pattern}: update accessible-theme.mjs`);
    return text.replace(pattern, replacement);
  }, source),
};
