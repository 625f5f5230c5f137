import { posix } from "node:path";

/** Returns the absolute paths to which a Dockerfile's last stage copies files. Variables are not expanded. */
export function copyDestinations(dockerfile: string): string[] {
  let workingDirectory = "/";
  let destinations: string[] = [];
  for (const line of dockerfile.replaceAll(/\\\r?\n/g, " ").split("\n")) {
    const [instruction = "", ...words] = line
      .trim()
      .split(/[\s,"[\]]+/)
      .filter(Boolean);
    const path = posix.resolve(workingDirectory, words.at(-1) ?? ".");
    if (/^FROM$/i.test(instruction)) [workingDirectory, destinations] = ["/", []];
    else if (/^WORKDIR$/i.test(instruction)) workingDirectory = path;
    else if (/^(COPY|ADD)$/i.test(instruction)) destinations.push(path);
  }
  return destinations;
}
