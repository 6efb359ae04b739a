"""Subscription patterns, valid and invalid, and the topic names on which they are tried."""

import random
import string

NAMES = [
    *string.ascii_letters + string.digits + "_-",
    *"aa ab aB Ab AB ba bb a1 1a a- -a a. .a a_ aaa aab aba abab a.b a-b a_b a-1 k.s A.B 11 --".split(),
    *"shop.orders shop.order-lines shop.a_b".split(),
]

POSIX_CLASSES = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit Alpha nope".split()
UNICODE_CLASSES = [
    *"Any Common Latin Greek Han Inherited Old_Italic Unknown Adlam latin Letter Alpha IsLatin LC ASCII".split(),
    *"C Cc Cf Cn Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs".split(),
]
CLASSES = [
    *(f"[[:{negation}{name}:]]" for name in POSIX_CLASSES for negation in ("", "^")),
    *(f"\\{letter}{{{name}}}" for name in UNICODE_CLASSES for letter in "pP"),
]

CHOSEN = [
    *r"shop\.[\w-.]+ shop\.[\w-_]+ shop\.\pL+ shop\.[\p{L}-]+ shop\.[+--a-z]+ {env}\..*|a ${env}|a".split(),
    *r"[a&&b] [a~~b] [a-z--b] [[a]b] []a] [^]a] [a-] [[:] [[:a] \<a a\> \b{start}a \\Qa|b \Qa.b [\Qa\E]".split(),
    *r"a** a*+ a*?? a*(?i)+ a*\Q\E? {*|a a{,2} a{01} a{1000} a{1001} a{2,1} a{99999999999} ^*a\b+ (?)a".split(),
    *r"(?x)a (?u)a (?-)a (?i-i)a (?ii)a (?=a)a (?<!b)a (?P<n>a)(?<n>b) (?P<1>a) (?P<a.b>a) (a(?i)|b)a".split(),
    *r"\141 \55 \1 \08|a \x61 \x{0061} \x{+61} \x{110000} \x{d800}|a é|a".split(),
    # RE2/J can loop forever when it folds a wide range, so the generator does not use these characters.
    *r"(?i)\x{212a} (?i)[^\x{17f}] \x{212a} (?i)\x{130} (?i)\x{131} (?i)[\x{100}-\x{200}] [b-\x{10ffff}]".split(),
    *(f"\\{char}|1" for char in string.ascii_letters + string.punctuation),
    *CLASSES,
    *(f"(?i){named}" for named in CLASSES),
]

CHARACTERS = [*"aaabbABksz1-_.", *r"\. \- \_ \x61 \x{42} \141 \055 \n é".split()]
ESCAPED_CLASSES = r"\d \D \w \W \s \S \pL \PL \pN \pP \p{Lu} \p{^Ll} \P{^Lu}".split()
CLASS_ITEMS = [*CHARACTERS, *ESCAPED_CLASSES, *"a-z A-Z 0-9 +-- Z-a - && ~~ [ ^ [:alpha:] [:^upper:]".split()]
OTHER_OPERANDS = r". . ^ $ \A \z \b \B \Qa.\E \Q\E (?i) (?-i) (?sm) (?U) {a} } ]".split()
GROUPS = "( ( (?: (?i: (?-i: (?s-m: (?P<n> (?<m>".split()
REPETITIONS = "* + ? *? +? ?? {0} {1} {2} {1,} {0,2} {1,3}? {,2}".split()
SYNTAX = r"\ ( ) [ ] { } | * + ? ^ - : , < > 0 2 P p Q E x (? [: :] \Q \E".split()


def generate(generator: random.Random) -> str:
    """Returns a pattern from the grammar, in which a third of the patterns then get typing errors."""
    pattern = alternatives(generator, depth=2)
    for _ in range(generator.choice([0, 0, 0, 0, 1, 2])):
        at = generator.randrange(len(pattern) + 1)
        pattern = pattern[:at] + generator.choice(SYNTAX) + pattern[at + generator.randrange(2) :]
    return pattern


def alternatives(generator: random.Random, depth: int) -> str:
    def sequence() -> str:
        return "".join(repeated(generator, depth) for _ in range(generator.choice([1, 1, 2, 2, 3])))

    return "|".join(sequence() for _ in range(generator.choice([1, 1, 2, 3])))


def repeated(generator: random.Random, depth: int) -> str:
    match generator.randrange(6 if depth else 5):
        case 0 | 1:
            operand = generator.choice(CHARACTERS)
        case 2:
            operand = generator.choice(ESCAPED_CLASSES)
        case 3:
            operand = generator.choice(OTHER_OPERANDS)
        case 4:
            items = generator.choices(CLASS_ITEMS, k=generator.randint(1, 4))
            operand = generator.choice(["[", "[", "[^"]) + "".join(items) + "]"
        case _:
            operand = generator.choice(GROUPS) + alternatives(generator, depth - 1) + ")"
    return operand + (generator.choice(REPETITIONS) if generator.randrange(3) == 0 else "")
