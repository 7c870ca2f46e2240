// Puppeteer's mouse and keyboard as WebDriver's actions. `perform` gets one input source with its actions.

/** The protocol's codes for keys that have a name. */
const KEYS = { Tab: "\uE004", Enter: "\uE006", Shift: "\uE008" };

function stroke(type, key) {
  if (key.length > 1 && !(key in KEYS)) throw new Error(`webkit-input.mjs has no code for the key ${key}`);
  return { type, value: KEYS[key] ?? key };
}

export function keyboard(perform) {
  const keys = (actions) => perform({ type: "key", id: "keyboard", actions });
  const downAndUp = (key) => [stroke("keyDown", key), stroke("keyUp", key)];
  return {
    down: (key) => keys([stroke("keyDown", key)]),
    up: (key) => keys([stroke("keyUp", key)]),
    press: (key) => keys(downAndUp(key)),
    type: (text) => keys([...text].flatMap(downAndUp)),
  };
}

/** The driver takes two quick clicks within 5 pixels for a double click, even in different windows. So clicks land left and right in turn. */
let clicks = 0;

export const mouse = (perform) => ({
  click: (x, y) => perform({
    type: "pointer",
    id: "mouse",
    actions: [{ type: "pointerMove", x: Math.round(x) + (clicks++ % 2 ? 3 : -3), y: Math.round(y), duration: 0 }, { type: "pointerDown", button: 0 }, { type: "pointerUp", button: 0 }],
  }),
});
