import { describe, expect, test } from "bun:test";
import { ConfChangeError, type ConfStep, changeConf, leaveJoint } from "./conf_change.ts";
import { type ConfState, noConf } from "./types.ts";

const threeVoters: ConfState = { ...noConf, voters: [1n, 2n, 3n] };
/** A witness is a voter that stores no data. All other members are called data members. */
const withWitness: ConfState = { ...noConf, voters: [1n, 2n, 9n], witnesses: [9n] };
const step = (type: ConfStep["type"], id: bigint): ConfStep => ({ type, id });
const applySimpleChange = (conf: ConfState, type: ConfStep["type"], id: bigint) =>
  changeConf(conf, { type: "simple", step: step(type, id) });

describe("A simple change", () => {
  test("adds a learner, makes it a voter, and makes it a learner again", () => {
    const learner = applySimpleChange(threeVoters, "addLearner", 4n);
    expect(learner).toEqual({ ...threeVoters, learners: [4n] });
    const voter = applySimpleChange(learner, "addVoter", 4n);
    expect(voter).toEqual({ ...threeVoters, voters: [1n, 2n, 3n, 4n] });
    expect(applySimpleChange(voter, "addLearner", 4n)).toEqual(learner);
  });

  test("adds and removes a witness", () => {
    const two = { ...noConf, voters: [1n, 2n] };
    expect(applySimpleChange(two, "addWitness", 9n)).toEqual(withWitness);
    expect(applySimpleChange(withWitness, "remove", 9n)).toEqual(two);
  });

  test("requires a data member in every quorum", () => {
    expect(() => applySimpleChange({ ...noConf, voters: [1n] }, "remove", 1n)).toThrow(ConfChangeError);
    expect(() => applySimpleChange({ ...noConf, voters: [1n, 9n], witnesses: [9n] }, "remove", 1n)).toThrow(
      "member with data must remain",
    );
    expect(() => applySimpleChange({ ...noConf, voters: [1n], learners: [2n] }, "addLearner", 1n)).toThrow(
      "member with data must remain",
    );
    expect(() => applySimpleChange(withWitness, "addWitness", 8n)).toThrow("at most one is allowed");
  });

  test("does not turn a witness into a data member, or the reverse", () => {
    expect(() => applySimpleChange(withWitness, "addVoter", 9n)).toThrow("it is a witness");
    expect(() => applySimpleChange(withWitness, "addLearner", 9n)).toThrow("it is a witness");
    expect(() => applySimpleChange(threeVoters, "addWitness", 3n)).toThrow("it holds data");
  });

  test("cannot remove an unknown member", () => {
    expect(() => applySimpleChange(threeVoters, "remove", 7n)).toThrow("it is not a member");
  });
});

describe("A joint change", () => {
  test("keeps both voter sets, and delays demoting a voter to a learner until the joint configuration ends", () => {
    const steps = [step("addVoter", 4n), step("addLearner", 1n), step("remove", 2n), step("addLearner", 5n)];
    const joint = changeConf(threeVoters, { type: "joint", steps, autoLeave: true });
    expect(joint).toEqual({
      voters: [3n, 4n],
      votersOutgoing: [1n, 2n, 3n],
      learners: [5n],
      learnersNext: [1n],
      witnesses: [],
      autoLeave: true,
    });
    expect(leaveJoint(joint)).toEqual({ ...noConf, voters: [3n, 4n], learners: [5n, 1n] });
    expect(changeConf(joint, { type: "leave" })).toEqual(leaveJoint(joint));
  });

  test("replaces one witness with another", () => {
    const steps = [step("remove", 9n), step("addWitness", 8n)];
    const joint = changeConf(withWitness, { type: "joint", steps, autoLeave: false });
    expect(joint.witnesses).toEqual([9n, 8n]);
    expect(leaveJoint(joint)).toEqual({ ...noConf, voters: [1n, 2n, 8n], witnesses: [8n] });
  });

  test("blocks other membership changes until it is finished", () => {
    const joint = changeConf(threeVoters, { type: "joint", steps: [step("remove", 1n)], autoLeave: false });
    expect(() => applySimpleChange(joint, "addVoter", 5n)).toThrow("must finish first");
    expect(() => changeConf(joint, { type: "joint", steps: [], autoLeave: true })).toThrow("must finish first");
    expect(() => leaveJoint(threeVoters)).toThrow("no joint change is in progress");
  });
});
