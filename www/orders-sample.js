// @ts-check
// A picture for visitors who have none at hand. It is an uncompressed BMP of 24 MB: the operating system buffers up to 4 MB of an upload,
// and the browser reports those as sent, so the bar of a small file is full at once.

const WIDTH = 3_000;
const HEIGHT = 2_000;
const HEADER = 54;

/** A bowl of soup on a table, from above. Each ring is a radius and a colour. @type {[number, number][]} */
const RINGS = [
  [WIDTH, 0x0b6460],
  [850, 0xf7f6f3],
  [660, 0xdcdad4],
  [600, 0xd9622b],
  [90, 0x5c8a3a],
];

/** @returns {File} */
export function samplePicture() {
  const pixels = new Uint32Array(WIDTH * HEIGHT);
  for (let y = 0; y < HEIGHT; y += 1) {
    for (const [radius, colour] of RINGS) {
      const half = Math.min(WIDTH / 2, Math.sqrt(Math.max(0, radius ** 2 - (y - HEIGHT / 2) ** 2)));
      pixels.fill(colour, (y + 0.5) * WIDTH - half, (y + 0.5) * WIDTH + half);
    }
  }
  const header = new DataView(new ArrayBuffer(HEADER));
  const fields = {
    fileSize: HEADER + pixels.byteLength,
    reserved: 0,
    pixelsAt: HEADER,
    infoSize: 40,
    width: WIDTH,
    height: HEIGHT,
    planesAndBits: 1 | (32 << 16),
  };
  header.setUint16(0, 0x424d); // "BM"
  for (const [index, value] of Object.values(fields).entries()) header.setUint32(2 + 4 * index, value, true);
  return new File([header, pixels], "soup.bmp", { type: "image/bmp" });
}
