// The checked options of `forms`.
import type { FormsOptions } from "../types/forms.js";
import { safely } from "../util/errors.js";
import { asText, checkOptions, FLAG, isText, type Rule, urlText } from "../util/rules.js";
import { isSamePath } from "./submission.js";

export type Site = Readonly<{
  signIn?: string;
  user?: string;
  afterQueued?: string;
  retryServerErrors?: boolean;
  /** The sender's option, if it is given. */
  timeout?: number;
}>;

const USUAL_SIGN_IN = /^[^?#]*[^/]\/((log|sign)[-_]?in(\.\w+)?|sessions?\/new)\/?([;?#]|$)/i;

export const isPage = (value: unknown): boolean =>
  isText(value) &&
  value !== "" &&
  safely(() => new URL(value as string, "http://localhost").protocol.startsWith("http")) === true;

const OPTIONS: Record<keyof FormsOptions, Rule> = {
  signIn: [isPage, 'the URL of the sign-in page, such as "/login"', urlText],
  user: [isText, "the user's id, as a string or a number", asText],
  afterQueued: [isPage, 'the URL of a page, such as "/notes"', urlText],
  retryServerErrors: FLAG,
};

export const readSite = (given: unknown): Site => checkOptions(given, OPTIONS);

export const hasUsers = ({ signIn, user }: Site): boolean => signIn !== undefined || Boolean(user);

export function isSignIn({ signIn }: Site, url: string, page: string): boolean {
  if (signIn === undefined) return USUAL_SIGN_IN.test(url);
  // Some sites name their pages in the query, as in "/index.php?page=login".
  const query = [...new URL(signIn, page).searchParams].filter(([, value]) => !value.includes("/"));
  return isSamePath(url, signIn, page) && query.every(([name, value]) => new URL(url).searchParams.get(name) === value);
}
