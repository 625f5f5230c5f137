/** The yaml package's error message and position, without its source excerpt. */
export function yamlProblem(message: string): string {
  return (message.split("\n")[0] ?? "").replace(/:$/, "");
}
