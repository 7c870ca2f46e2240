// What is stored for a broker outside its own database. `deleteBroker` removes all of it.

/** The database of `createOfflineFetch`. */
export const fetchDatabase = (broker: string): string => `pocket-broker:fetch:${broker}`;

/** How the keys of its items in localStorage begin. */
export const journalPrefix = (broker: string): string => fetchDatabase(JSON.stringify(broker));

export const receiptDatabase = (broker: string): string => `pocket-broker:receipts:${broker}`;

/** How the keys of its forms' notes in localStorage begin. The user's id follows. */
export const notesPrefix = (broker: string): string => `pocket-broker:notes:${JSON.stringify(broker)}:`;

/** The database in which a broker remembers the users of `replay`. It is created when `headers` first gives a JWT. */
export const usersDatabase = (broker: string): string => `pocket-broker:users:${broker}`;
