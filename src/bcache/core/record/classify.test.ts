import assert from 'node:assert/strict';
import { test } from 'node:test';
import { classify, type Evidence, type Facts, supersedes, type Verdict } from './classify.ts';

const any: Evidence[] = ['none', 'later', 'forgotten'];
const notLater: Evidence[] = ['none', 'forgotten'];

type Case = [
  held: Facts['held'],
  ofKey: Evidence[],
  ofGroups: Evidence[],
  alone: Verdict,
  vouched: Verdict,
  supersedes: boolean,
];

const cases: Case[] = [
  ['current', any, any, 'outdated', 'outdated', false],
  ['renewed', any, any, 'newer', 'newer', false],
  ['older', any, ['none'], 'newer', 'newer', true],
  ['older', any, ['later'], 'outdated', 'outdated', true],
  ['older', any, ['forgotten'], 'unknown', 'newer', true],
  ['none', ['later'], any, 'outdated', 'outdated', false],
  ['none', notLater, ['later'], 'outdated', 'outdated', true],
  ['none', ['forgotten'], notLater, 'unknown', 'newer', true],
  ['none', ['none'], ['forgotten'], 'unknown', 'newer', true],
  ['none', ['none'], ['none'], 'newer', 'newer', true],
];

for (const [held, ofKeys, ofAllGroups, ...expected] of cases)
  test(`a record is ${expected[0]} with the held value ${held}, key tombstones ${ofKeys} and group tombstones ${ofAllGroups}`, () => {
    for (const ofKey of ofKeys)
      for (const ofGroups of ofAllGroups) {
        const facts = { held, ofKey, ofGroups, isVouched: false };
        assert.deepEqual([classify(facts), classify({ ...facts, isVouched: true }), supersedes(facts)], expected);
      }
  });
