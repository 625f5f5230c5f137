/** The largest configuration file that is read, and the largest value after its variables are expanded. */
export const maxTextBytes = 16 << 20;

export const tooLargeText = (subject: string): string =>
  `${subject} is larger than the limit of ${maxTextBytes >> 20} MiB`;
