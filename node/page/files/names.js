// Numbers that stand for customers' names in URLs, and on screen while keys are hidden. They last as long as the tab.

import {h} from './dom.js';

const names = JSON.parse(sessionStorage.names ?? '[]');

export function numberOf(name) {
  if (!names.includes(name)) {
    names.push(name);
    sessionStorage.names = JSON.stringify(names);
  }
  return names.indexOf(name) + 1;
}

export function nameOf(number) {
  if (!names[number - 1]) throw new Error('links to a customer work only in the tab that made them. Search by name');
  return names[number - 1];
}

export const shownName = (name, hide) => h('bdi', {}, hide ? `Customer ${numberOf(name)}` : name);

export const customerURL = name => `#/customer/${numberOf(name)}`;
