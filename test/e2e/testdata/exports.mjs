// Lists the API of the built package in the working directory, one fact per line. A compatible change
// only adds lines.
import { createRequire } from "node:module";
import { resolve } from "node:path";

const require = createRequire(resolve("package.json"));
const ts = require("typescript");
const entries = Object.entries(require("./package.json").exports)
  .map(([path, file]) => ["drossel" + path.slice(1), resolve((file.default ?? file).replace(/\.js$/, ".d.ts"))]);
const program = ts.createProgram(entries.map(([, file]) => file), {
  strict: true, module: ts.ModuleKind.NodeNext, lib: ["lib.es2023.d.ts"], types: ["node"],
});
const checker = program.getTypeChecker();

const isOwn = (declaration) => declaration?.getSourceFile().fileName.startsWith(resolve("dist"));

function listType(name, type) {
  for (const member of type.isUnion() ? type.types : [type]) {
    const signatures = [...member.getCallSignatures(), ...member.getConstructSignatures()];
    if (signatures.length === 0) {
      console.log(`${name} can be ${checker.typeToString(member, undefined, ts.TypeFormatFlags.NoTruncation)}`);
    }
    for (const signature of signatures.filter((s) => isOwn(s.declaration))) {
      const required = signature.declaration.parameters.filter((p) => !checker.isOptionalParameter(p));
      console.log(`${name} requires ${required.length} arguments`);
      signature.parameters.forEach((p, i) => listType(`${name}(argument ${i + 1})`, checker.getTypeOfSymbol(p)));
      listType(`${name}()`, signature.getReturnType());
    }
  }
}

function listMembers(name, type) {
  const members = type.getProperties().filter((m) => m.declarations?.some(isOwn) && !m.name.startsWith("#"));
  for (const member of members) {
    listType(`${name}.${member.name}`, checker.getTypeOfSymbol(member));
  }
  const required = members.filter((m) => !(m.flags & ts.SymbolFlags.Optional)).map((m) => m.name).sort();
  if (/(Options|Request|Outcome)$/.test(name)) { // programs create these
    console.log(`${name} requires [${required}]`);
  } else {
    required.forEach((member) => console.log(`${name} always has ${member}`));
  }
}

for (const [path, file] of entries) {
  for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))) {
    const name = `${path} ${exported.name}`;
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & ts.SymbolFlags.Value) {
      listType(name, checker.getTypeOfSymbol(symbol));
    }
    if (symbol.flags & ts.SymbolFlags.Type) {
      listType(name, checker.getDeclaredTypeOfSymbol(symbol));
      listMembers(name, checker.getDeclaredTypeOfSymbol(symbol));
    }
  }
}
