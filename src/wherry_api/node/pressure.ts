/**
 * Ends the message of a pressure condition whose node still admits pods. Its taint then has the effect
 * PreferNoSchedule. Nodes of earlier releases reject pods under pressure, and do not write this.
 */
export const admitsPodsSuffix = ", but still admits pods";
