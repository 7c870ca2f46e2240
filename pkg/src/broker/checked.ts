// Argument checks for the entries that are bundled separately.
import { reading } from "../shared/errors.js";
import { BrokerError } from "./index.js";

/** Like `reading`. That throws this bundle's copy of BrokerError; the application must get the main entry's. */
export function checked<T>(read: () => T): T {
  try {
    return reading(read);
  } catch (error) {
    const { code, message, details, cause } = error as BrokerError;
    throw new BrokerError(code, message, { details, cause });
  }
}
