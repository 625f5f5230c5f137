/** Reads the backup schedule and its state through the CLI's API connection. */

import { Client } from "../../client/client.ts";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { connectionTransport } from "../../client/rest/connection_transport.ts";
import * as scheduleStore from "../../data/volumes/backup/schedule_objects.ts";

export const clientOf = (api: ApiConnection) => new Client(connectionTransport(api));

export const findSchedule = (api: ApiConnection) => scheduleStore.findSchedule(clientOf(api));
export const findScheduleInUse = (api: ApiConnection) => scheduleStore.findScheduleInUse(clientOf(api));
export const findBuiltInState = (api: ApiConnection) => scheduleStore.findBuiltInState(clientOf(api));
export const findBackupState = (api: ApiConnection) => scheduleStore.findBackupState(clientOf(api));
