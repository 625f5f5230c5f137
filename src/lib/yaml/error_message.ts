/** The yaml package's error message and position, without its source excerpt. */
export function yamlErrorMessage(message: string): string {
  return (message.split("\n")[0] ?? "").replace(/:$/, "");
}
