// Where browsers keep their profiles during tests.
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";

const RAM_DISK = "/dev/shm";
const ENOUGH = 8 * 2 ** 30;

/**
 * A RAM disk if there is a large one, else the temporary folder. The suites create thousands of databases and would spend most of their time
 * waiting for the disk, which shows nothing: files outlive a killed browser in both places. The bench does not use it.
 */
export function scratchRoot() {
  try {
    const { bavail, bsize } = statfsSync(RAM_DISK);
    return bavail * bsize >= ENOUGH ? RAM_DISK : tmpdir();
  } catch {
    return tmpdir();
  }
}
