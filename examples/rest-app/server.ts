// json-server, with what it lacks: accounts, idempotency keys, ETags and one validation rule.
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Application, NextFunction, Request, Response } from "express";
import jsonServer from "json-server";

type Task = { id: number; title: string; etag: string };
type Answer = { status: number; body: { etag?: string; message?: string } };
type Account = { lastId: number; tasks: Task[]; answers: Record<string, Answer> };

function reply(response: Response, { status, body }: Answer): void {
  if (body.etag) response.set("ETag", body.etag);
  response.set("Cache-Control", "no-store").status(status).json(body).emit("answered");
}

const refuse = (response: Response, status: number, message: string): void =>
  reply(response, { status, body: { message } });

function accountApi(file: string): Application {
  const account: Account = existsSync(file)
    ? JSON.parse(readFileSync(file, "utf8"))
    : { lastId: 0, tasks: [], answers: {} };
  const { tasks, answers } = account;
  let turn: Promise<unknown> = Promise.resolve();

  /** json-server pauses before it writes, so two requests could both pass `check`. */
  function oneAtATime(_request: Request, response: Response, next: NextFunction): void {
    turn = turn.then(
      () =>
        new Promise((resolve) => {
          response.once("answered", resolve).once("finish", resolve);
          next();
        }),
    );
  }

  function render(request: Request, response: Response): void {
    const answer = { status: response.statusCode, body: response.locals.data };
    const key = request.get("Idempotency-Key");
    if (request.method !== "GET" && answer.status < 300) {
      if (key) answers[key] = answer;
      // One rename stores the change and its key together.
      writeFileSync(`${file}.new`, JSON.stringify(account, null, 2));
      renameSync(`${file}.new`, file);
    }
    reply(response, answer);
  }

  function check(request: Request<{ id?: string }>, response: Response, next: NextFunction): void {
    const { id } = request.params;
    const [key = "", version] = [request.get("Idempotency-Key"), request.get("If-Match")];
    const task = tasks.find((each) => String(each.id) === id);
    const isTaken = tasks.some((other) => other !== task && other.title === request.body.title);
    request.body.etag = `"${randomUUID()}"`;
    if (request.method === "GET") next();
    else if (Object.hasOwn(answers, key)) reply(response, answers[key]);
    else if (id && !task) refuse(response, 404, "This task has been deleted.");
    else if (version && version !== task?.etag) refuse(response, 412, "This task has changed meanwhile.");
    else if (isTaken) refuse(response, 422, "Another task has this title.");
    else {
      // json-server would give a new task the id of a deleted one.
      request.body.id = task?.id ?? ++account.lastId;
      next();
    }
  }

  const router = Object.assign(jsonServer.router({ tasks }), { render });
  return jsonServer.create().use(jsonServer.bodyParser).all("/tasks/:id?", oneAtATime, check).use(router);
}

/** An account's token is its name. */
export function tasksApi(folder: string): Application {
  mkdirSync(folder, { recursive: true });
  const accounts = new Map(
    ["home", "work"].map((name) => [`Bearer ${name}`, accountApi(join(folder, `${name}.json`))]),
  );
  return jsonServer.create().use((request, response, next) => {
    const account = accounts.get(request.get("Authorization") ?? "");
    if (account) account(request, response, next);
    else refuse(response, 401, "Sign in first.");
  });
}
