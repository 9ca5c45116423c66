"""Random policies decide random requests of S3, Swift and forms as a model does. `--steps` counts the policies."""

import collections
import json
import operator
import random
from fnmatch import fnmatchcase
from urllib.parse import urlencode

import pytest
from harness.s3 import s3_client
from harness.s3_access import SwiftAccount, post_form, set_policy, signed_request

GET, PUT, TAG, LIST = "s3:GetObject", "s3:PutObject", "s3:PutObjectTagging", "s3:ListBucket"
# The objects that are read, with their tag `class`. Writes go to other names.
OBJECTS = {"a/plain": None, "a/red": "red", "b/blue": "blue"}
COMPARISONS = {
    "StringEquals": operator.eq,
    "StringEqualsIgnoreCase": lambda value, wanted: value.lower() == wanted.lower(),
    "StringLike": fnmatchcase,
    "NumericEquals": lambda value, wanted: int(value) == int(wanted),
    "NumericLessThan": lambda value, wanted: int(value) < int(wanted),
}
FOR_TEXT = [f"String{negation}{end}" for negation in ("", "Not") for end in ("Equals", "EqualsIgnoreCase", "Like")]
FOR_NUMBERS = ["NumericEquals", "NumericNotEquals", "NumericLessThan"]


def holds(name, value, wanted):
    """`value` is None if the request lacks the key."""
    if name == "Null":
        return wanted == ["false" if value else "true"]
    if value is None:
        return name.endswith("IfExists") or "Not" in name
    compare = COMPARISONS[name.removesuffix("IfExists").replace("Not", "")]
    return any(compare(value, each) for each in wanted) != ("Not" in name)


def applies(statement, action, resource, facts):
    def matches(field, value):
        patterns = statement.get(field) or statement[f"Not{field}"]
        patterns = patterns["AWS"] if field == "Principal" else patterns
        return any(fnmatchcase(value, each) for each in patterns) == (field in statement)

    conditions = [(name, *each) for name, block in statement["Condition"].items() for each in block.items()]
    return (
        matches("Principal", facts["aws:principalarn"])
        and matches("Action", action)
        and matches("Resource", resource)
        and all(holds(name, facts.get(key.lower()), wanted) for name, key, wanted in conditions)
    )


def stated(values):
    return {name: value for name, value in values.items() if value is not None}


class World:
    """A bucket and two users. Each kind of request returns its status, and the permissions that it needs."""

    def __init__(self, gateway, bucket, other_user, seed):
        self.gateway, self.bucket, self.random = gateway, bucket, random.Random(seed)
        self.keys = {key["user"]: key for key in (gateway.key, other_user)}
        self.clients = {user: s3_client(gateway.url, key) for user, key in self.keys.items()}
        self.accounts = {user: SwiftAccount(gateway, key) for user, key in self.keys.items()}
        self.arns = {user: f"arn:aws:iam:::user/{user}" for user in self.keys}
        self.arn = f"arn:aws:s3:::{bucket}"

    def pick(self, *choices):
        return self.random.choice(choices)

    def some(self, choices):
        return self.random.sample(list(choices), self.pick(1, 1, 2))

    def conditions(self, action):
        common = {
            "aws:referer": ["home", "HOME", "a*"],
            "aws:username": self.keys,
            "aws:principalarn": self.arns.values(),
        }
        own = {
            GET: {"s3:existingobjecttag/class": ["red", "Blue", "b*"]},
            LIST: {"s3:prefix": ["", "a/", "?/*"], "s3:delimiter": ["/", "-"], "s3:max-keys": ["1", "5"]},
            PUT: {
                "s3:requestobjecttag/class": ["red", "Blue", "b*"],
                "s3:x-amz-acl": ["private", "bucket-*"],
                "s3:x-amz-copy-source": [f"{self.bucket}/a/plain", "*/a/*", "*/b/*"],
                "s3:x-amz-server-side-encryption": ["AES256", "*"],
                "s3:x-amz-storage-class": ["STANDARD", "GLACIER"],
            },
        }.get(action, common)
        conditions = {}
        for keys in self.pick([], [own], [own], [own], [own, common]):
            key = self.pick(*keys)
            name = self.pick(*(FOR_NUMBERS if key == "s3:max-keys" else FOR_TEXT)) + self.pick("", "", "IfExists")
            name, values = self.pick(*[(name, self.some(keys[key]))] * 3, ("Null", [self.pick("true", "false")]))
            conditions.setdefault(name, {})[self.pick(key, key.title())] = values
        return conditions

    def statement(self, effect):
        action = self.pick(GET, PUT, PUT, LIST, "s3:*", "s3:Put*", "NotAction")
        ends = [self.pick("", "*")] if action == LIST else self.some(["*", "/*", "/a/*", "/?/*e*"])
        users = {"AWS": self.some(self.arns.values())}
        principals = [{"NotPrincipal": users}, {"Principal": {"AWS": ["*"]}}] if effect == "Deny" else []
        resources = {"Resource": [self.arn + end for end in ends]}
        return (
            {"Effect": effect, "Condition": self.conditions(action)}
            | ({action: [self.pick(GET, PUT, LIST)]} if action == "NotAction" else {"Action": [action]})
            | self.pick({"Principal": users}, *principals)
            | self.pick(resources, resources, {"NotResource": [f"{self.arn}/b/*"]})
        )

    def send(self, way, user, method, path, headers):
        path = f"/{self.bucket}{path}"
        if way == "swift":
            return self.accounts[user](method, path, headers)
        return signed_request(self.gateway, method, path, headers=headers, key=self.keys[user])[0]

    def read(self, way, user, headers):
        key = self.pick(*OBJECTS)
        status = self.send(way, user, self.pick("GET", "HEAD"), f"/{key}", headers)
        return status, [(GET, f"/{key}", {"s3:existingobjecttag/class": OBJECTS[key]})]

    def listing(self, way, user, headers):
        prefix, delimiter, limit = self.pick(None, "", "a/", "b/b"), self.pick(None, "", "/"), self.pick(None, "1", "7")
        query = stated({"prefix": prefix, "delimiter": delimiter, "limit" if way == "swift" else "max-keys": limit})
        status = self.send(way, user, "GET", f"?{urlencode(query)}", headers)
        return status, [
            (LIST, "", {"s3:prefix": prefix or "", "s3:delimiter": delimiter or None, "s3:max-keys": limit})
        ]

    def write(self, way, user, headers):
        key, fields, tag = self.pick("a/new", "b/out"), {"x-amz-server-side-encryption": self.pick(None, "")}, None
        if way != "swift":
            fields["x-amz-acl"] = self.pick(None, "", "private", "bucket-owner-full-control")
            fields["x-amz-storage-class"] = self.pick(None, "", "STANDARD")
            tag = self.pick(None, "red", "blue")
        facts = {f"s3:{name}": value or None for name, value in fields.items()} | {"s3:requestobjecttag/class": tag}
        if way == "form":
            fields["acl"] = fields.pop("x-amz-acl")
            document = f"<Tagging><TagSet><Tag><Key>Class</Key><Value>{tag}</Value></Tag></TagSet></Tagging>"
            fields["tagging"] = tag and document
            status = post_form(self.clients[user], self.bucket, key, stated(fields), headers)
        else:
            fields["x-amz-tagging"] = tag and f"class={tag}"
            method, query = ("POST", "?uploads") if way == "parts" else ("PUT", "")
            status = self.send(way, user, method, f"/{key}{query}", headers | stated(fields))
        return status, [(action, f"/{key}", facts) for action in ([PUT, TAG] if tag else [PUT])]

    def copy(self, way, user, headers):
        path, source = self.pick("/a/new", "/b/out"), f"{self.bucket}/a/plain"
        spelling = self.pick(source, f"/{source}", source.replace("plain", "%70lain"))
        header = {"X-Copy-From": spelling} if way == "swift" else {"x-amz-copy-source": spelling + self.pick("", "?")}
        status = self.send(way, user, "PUT", path, headers | header)
        return status, [(PUT, path, {"s3:x-amz-copy-source": source}), (GET, "/a/plain", {})]

    def compare(self, policy, kind, way):
        """Sends a request, and returns whether it was allowed."""
        user, referer = self.pick(*self.keys), self.pick(None, "home", "away")
        status, needs = kind(way, user, stated({"Referer": referer}))
        caller = {"aws:username": user, "aws:principalarn": self.arns[user], "aws:referer": referer}

        def permits(action, path, facts):
            effects = {each["Effect"] for each in policy if applies(each, action, self.arn + path, caller | facts)}
            return "Deny" not in effects and ("Allow" in effects or user == self.gateway.key["user"])

        is_permitted = all(permits(*need) for need in needs)
        assert status in ((200, 201, 204) if is_permitted else (403,)), f"{way} {caller} {needs}\n{json.dumps(policy)}"
        return is_permitted


@pytest.mark.parametrize("policies", [10, pytest.param(300, marks=pytest.mark.soak("clients"))])
def test_policies_decide_as_the_model_does(gateway, s3, bucket, other_user, pytestconfig, policies):
    seed, policies = pytestconfig.getoption("seed"), pytestconfig.getoption("steps") or policies
    print(f"repeat with --seed {seed} --steps {policies}")
    for key, tag in OBJECTS.items():
        s3.put_object(Bucket=bucket, Key=key, Tagging=f"class={tag}" if tag else "")
    world, outcomes = World(gateway, bucket, other_user, seed), collections.Counter()
    requests = [(kind, way) for kind in (world.read, world.listing, world.write, world.copy) for way in ("s3", "swift")]
    requests += [(world.write, "form"), (world.write, "parts")]
    for _ in range(policies):
        policy = [world.statement(effect) for effect in ["Allow"] * world.pick(2, 5) + ["Deny"] * world.pick(1, 2)]
        world.random.shuffle(policy)
        set_policy(s3, bucket, policy)
        outcomes.update((way, world.compare(policy, kind, way)) for kind, way in requests * 2)
    print(dict(outcomes))
    assert len(outcomes) == 8, "some way in was always allowed, or never"
