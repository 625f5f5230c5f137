/**
 * Ends the message of a pressure condition whose node still admits pods. Its taint then has the effect
 * PreferNoSchedule.
 */
export const admitsPodsSuffix = ", but still admits pods";
