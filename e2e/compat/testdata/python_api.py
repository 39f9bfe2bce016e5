"""Print each change between two versions of the strake package that breaks a caller.

    python3 python_api.py OLD/strake NEW/strake

It reads the source, so it needs neither PyTorch nor fsspec. The first line of its output
is the number of names that it compared.
"""

import ast
import functools
import sys
from collections.abc import Iterator
from pathlib import Path

Scope = dict[str, tuple[Path, ast.AST]]  # where each name is defined

# What a class inherits from a base in another package, whose source is not read.
INHERITED = {
    "torch.utils.data.DistributedSampler": (
        "<base torch.utils.data.Sampler>", "drop_last", "epoch", "num_replicas", "rank", "seed", "shuffle",
    ),
}


def is_public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")


def definitions(file: Path, body: list[ast.stmt]) -> Scope:
    """Return what some statements define, following imports within the package."""
    scope: Scope = {}
    for node in body:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            if not (node.decorator_list and ast.unparse(node.decorator_list[0]).endswith(".setter")):
                scope[node.name] = file, node
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            stored = [n for n in ast.walk(node) if isinstance(n, ast.Name) and isinstance(n.ctx, ast.Store)]
            scope |= {n.id: (file, node) for n in stored}
        elif isinstance(node, ast.If):
            scope |= definitions(file, node.body + node.orelse)
        elif isinstance(node, ast.ImportFrom) and node.level:
            source = file.parents[node.level - 1].joinpath(*(node.module or "__init__").split("."))
            source = source / "__init__.py" if source.is_dir() else source.with_suffix(".py")
            scope |= {a.asname or a.name: (source, a if node.module else node) for a in node.names}
    return scope


@functools.cache
def module(file: Path) -> Scope:
    return definitions(file, ast.parse(file.read_text(encoding="utf-8")).body)


def resolve(file: Path, node: ast.AST) -> tuple[Path, ast.AST]:
    """Follow an imported name, or one that is assigned another, to its definition."""
    if isinstance(node, ast.alias):
        if file.name == "__init__.py" and file.with_name(f"{node.name}.py").exists():  # a module of a subpackage
            return file, node
        return resolve(*module(file)[node.name])
    if isinstance(node, ast.Assign) and isinstance(node.value, ast.Name) and node.value.id in module(file):
        return resolve(*module(file)[node.value.id])
    return file, node


def members(file: Path, cls: ast.ClassDef) -> Scope:
    """Return a class's attributes and bases, with those that it inherits within the package."""
    scope: Scope = {}
    for base in reversed(cls.bases):
        name = ast.unparse(base).partition("[")[0]
        if is_public(name):
            scope[f"<base {name}>"] = file, base
        scope |= dict.fromkeys(INHERITED.get(name, ()), (file, base))
        parent_file, parent = resolve(*module(file).get(name, (file, base)))
        if isinstance(parent, ast.ClassDef):
            scope |= members(parent_file, parent)
    for node in ast.walk(cls):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            scope.setdefault(node.attr, (file, node))
    return scope | definitions(file, cls.body)


def names(package: Path, promised: bool) -> dict[str, ast.AST]:
    """Return the public names of a package, or only those that it promises."""
    found: dict[str, ast.AST] = {}
    for path in package.rglob("*.py"):
        parts = path.relative_to(package.parent).with_suffix("").parts
        if not all(map(is_public, parts)):
            continue
        prefix = ".".join(parts).removesuffix(".__init__")
        scope = module(path)
        exported = [n for n, (_, node) in scope.items() if kind(node) != "attribute"]
        if "__all__" in scope and isinstance(assignment := scope["__all__"][1], ast.Assign):
            exported = ast.literal_eval(assignment.value)
        for name in filter(is_public, exported if promised else scope):
            file, node = resolve(*scope[name])
            found[f"{prefix}.{name}"] = node
            if isinstance(node, ast.ClassDef):
                found |= {f"{prefix}.{name}.{m}": n for m, (_, n) in members(file, node).items() if is_public(m)}
    return found


def parameters(args: ast.arguments) -> dict[str, tuple[int | None, str | None]]:
    """Return the position and the default of each parameter."""
    positional = args.posonlyargs + args.args
    defaults = [None] * (len(positional) - len(args.defaults)) + [ast.unparse(d) for d in args.defaults]
    found: dict[str, tuple[int | None, str | None]] = {}
    for i, arg in enumerate(positional):
        found[str(i) if arg in args.posonlyargs else arg.arg] = i, defaults[i]
    for arg, default in zip(args.kwonlyargs, args.kw_defaults):
        found[arg.arg] = None, ast.unparse(default) if default else None
    return found | {stars: (None, "") for stars, rest in (("*", args.vararg), ("**", args.kwarg)) if rest}


def kind(node: ast.AST) -> str:
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        if not any(ast.unparse(d).endswith("property") for d in node.decorator_list):
            return "function" if isinstance(node, ast.FunctionDef) else "coroutine"
    return "class" if isinstance(node, ast.ClassDef) else "attribute"


def breaks(old: ast.AST, new: ast.AST | None) -> Iterator[str]:
    if new is None or kind(new) != kind(old):
        yield f"the {kind(old)} is gone"
    elif isinstance(old, (ast.FunctionDef, ast.AsyncFunctionDef)) and isinstance(new, type(old)):
        before, after = parameters(old.args), parameters(new.args)
        for name, (position, default) in before.items():
            if name not in after:
                yield f"the parameter {name} is gone"
            elif position not in (None, after[name][0]) or default not in (None, after[name][1]):
                yield f"the parameter {name} has another position or default"
        for name, (_, default) in after.items():
            if name not in before and default is None:
                yield f"the new parameter {name} has no default"


if __name__ == "__main__":
    old_names, new_names = names(Path(sys.argv[1]), promised=True), names(Path(sys.argv[2]), promised=False)
    print(len(old_names))
    for qualified, definition in sorted(old_names.items()):
        for problem in breaks(definition, new_names.get(qualified)):
            print(f"{qualified}: {problem}")
