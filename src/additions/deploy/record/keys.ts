/** How a record is stored. This file imports nothing, so that the console can load it. */

/** On the ConfigMap that holds a record. Its value is the deployment's type. */
export const recordLabel = "wherry.io/deployment-record";
export const recordKey = "record.json";
