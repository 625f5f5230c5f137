/** Reports a part of an object that cannot be honoured, with an event reason and a message. */
export type Report = (reason: string, message: string) => void;
