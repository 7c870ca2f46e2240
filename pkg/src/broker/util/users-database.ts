/** The database in which a broker remembers the users of `replay`. It is created when `headers` first gives a JWT. */
export const usersDatabase = (broker: string): string => `pocket-broker:users:${broker}`;
