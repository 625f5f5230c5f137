import type { Clock, Timer } from "./clock.ts";
import type { Log } from "./log.ts";

/**
 * The lifetime of one simulated process or tool call. This class wraps every I/O interface that it uses, so that its
 * code never resumes once it is killed. After `end()`, calls never settle (even those already pending), timers do not
 * fire, streams yield nothing and nothing is logged. Operations that a disk or the container runtime had already
 * accepted still complete.
 */
export class ProcessLifetime {
  #hasEnded = false;
  #markEnded: () => void = () => undefined;
  /** Resolves when the process ends. */
  readonly ended = new Promise<void>((resolve) => {
    this.#markEnded = resolve;
  });

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  end(): void {
    this.#hasEnded = true;
    this.#markEnded();
  }

  bindClock(clock: Clock): Clock {
    const noOpTimer: Timer = { cancel: () => undefined };
    return {
      now: () => clock.now(),
      monotonicMs: () => clock.monotonicMs(),
      schedule: (delayMs, callback) =>
        this.#hasEnded
          ? noOpTimer
          : clock.schedule(delayMs, () => {
              if (!this.#hasEnded) callback();
            }),
    };
  }

  bindLog(log: Log): Log {
    return {
      debug: (message, fields) => this.#hasEnded || log.debug(message, fields),
      info: (message, fields) => this.#hasEnded || log.info(message, fields),
      warn: (message, fields) => this.#hasEnded || log.warn(message, fields),
      error: (message, fields) => this.#hasEnded || log.error(message, fields),
      with: (fields) => this.bindLog(log.with(fields)),
    };
  }

  /**
   * Wraps an I/O interface so that its methods stop working when the process ends. Objects returned by those methods
   * are wrapped too.
   */
  bind<T extends object>(io: T): T {
    return new Proxy(io, {
      get: (target, key) => {
        const value: unknown = Reflect.get(target, key, target);
        if (typeof value !== "function") return this.#bindResult(value);
        return (...args: unknown[]): unknown =>
          this.#hasEnded ? neverSettles() : this.#bindResult(Reflect.apply(value, target, args));
      },
    });
  }

  #bindResult(value: unknown): unknown {
    if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
    if (value instanceof Promise) return this.#bindPromise(value);
    if (isAsyncIterable(value)) return this.#bindIterable(value);
    const hasMethods = Object.values(value).some((member) => typeof member === "function");
    return hasMethods ? this.bind(value) : value;
  }

  #bindPromise(promise: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      promise.then(
        (value) => this.#hasEnded || resolve(this.#bindResult(value)),
        (error) => this.#hasEnded || reject(error),
      );
    });
  }

  #bindIterable(iterable: AsyncIterable<unknown>): AsyncIterable<unknown> {
    return {
      [Symbol.asyncIterator]: () => {
        const iterator = iterable[Symbol.asyncIterator]();
        const step = (result: Promise<IteratorResult<unknown>>) =>
          new Promise<IteratorResult<unknown>>((resolve, reject) => {
            result.then(
              (value) => this.#hasEnded || resolve(value),
              (error) => this.#hasEnded || reject(error),
            );
          });
        return {
          next: () => step(iterator.next()),
          return: () => step(iterator.return?.() ?? Promise.resolve({ done: true, value: undefined })),
        };
      },
    };
  }
}

/**
 * Creates the value that every I/O call returns once the process is dead. The value works both as a promise that never
 * settles and as a stream that never yields.
 */
function neverSettles(): Promise<never> & AsyncIterable<never> {
  const never = new Promise<never>(() => undefined);
  return Object.assign(never, {
    [Symbol.asyncIterator]: () => ({ next: () => new Promise<IteratorResult<never>>(() => undefined) }),
  });
}

function isAsyncIterable(value: object): value is AsyncIterable<unknown> {
  return Symbol.asyncIterator in value;
}
