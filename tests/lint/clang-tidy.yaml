# The checks for the tests: those that find mistakes. With the analyzer and the rules of style, the frameworks' macros
# make each suite take minutes. What is off beyond .clang-tidy, and why:
#   exception-escape  an exception that ends a program fails its test
#   implicit-widening-of-multiplication-result  warns of small constants, such as 3 * 1024
#   suspicious-include  a suite is compiled as one unit that includes its files
Checks: >
  -*,
  bugprone-*,
  -bugprone-easily-swappable-parameters,
  -bugprone-exception-escape,
  -bugprone-implicit-widening-of-multiplication-result,
  -bugprone-reserved-identifier,
  -bugprone-suspicious-include,
  misc-redundant-expression,
  misc-throw-by-value-catch-by-reference,
  readability-misleading-indentation
WarningsAsErrors: '*'
HeaderFilterRegex: '/tests/'
