// Orders functions so that similar ones are near each other. gzip finds repeats only within 32 KiB, and a near one takes fewer bits.

/**
 * @typedef {object} Tuning
 * @property {number} window The bytes of code that count as near.
 * @property {number} lengthExponent Below 1, a long function with many matches goes before a short one with few.
 */

/** A piece that more functions have says little, and costs time. */
const COMMON = 300;

/** Each function with the pieces that it shares with others. */
function compare(bodies, pieceLength) {
  const pieces = new Map();
  const functions = bodies.map((body, index) => {
    const own = new Set(
      Array.from({ length: Math.max(0, body.length - pieceLength + 1) }, (_, at) => body.slice(at, at + pieceLength)),
    );
    const entry = { index, size: body.length, distinct: own.size, weight: 0, score: 0, pieces: [] };
    for (const text of own) {
      if (!pieces.has(text)) pieces.set(text, { owners: [], value: 0, inWindow: 0 });
      pieces.get(text).owners.push(entry);
    }
    return entry;
  });
  for (const piece of pieces.values()) {
    piece.value = 1 / Math.sqrt(piece.owners.length);
    if (piece.owners.length > 1 && piece.owners.length <= COMMON)
      for (const owner of piece.owners) owner.pieces.push(piece);
  }
  return functions;
}

/** Moves a function into the window (1) or out of it (-1). A score sums a function's pieces in the window; rare ones count more. */
function slide({ pieces }, step) {
  for (const piece of pieces) {
    const wasIn = piece.inWindow > 0;
    piece.inWindow += step;
    if (wasIn !== piece.inWindow > 0)
      for (const owner of piece.owners) owner.score += step * owner.weight * piece.value;
  }
}

/** The next function is always the one that repeats most of the window. */
function order(functions, { window, lengthExponent }) {
  for (const entry of functions) {
    // A function that has few matches anywhere should not miss the chance of them.
    const possible = entry.pieces.reduce((sum, piece) => sum + piece.value, 1) / (entry.distinct + 1);
    entry.weight = (entry.distinct + 1) ** -lengthExponent / Math.sqrt(possible);
  }
  const [left, placed] = [new Set(functions), []];
  for (let oldest = 0, size = 0; left.size > 0;) {
    let best;
    for (const entry of left) if (best === undefined || entry.score > best.score) best = entry;
    left.delete(best);
    placed.push(best);
    slide(best, 1);
    for (size += best.size; size - placed[oldest].size > window; oldest += 1) {
      size -= placed[oldest].size;
      slide(placed[oldest], -1);
    }
  }
  return placed;
}

/**
 * @param {string[]} bodies the code of each function
 * @param {number} pieceLength functions are compared by their pieces of this many bytes
 * @param {Tuning} tuning
 * @returns {number[]} the indexes of `bodies` in their new order
 */
export function similarityOrder(bodies, pieceLength, tuning) {
  return order(compare(bodies, pieceLength), tuning).map(({ index }) => index);
}
