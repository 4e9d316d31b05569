/*
 * Numbers as text. The C library converts them with numbers of 128 bits, which WebAssembly has to emulate. This takes microseconds,
 * and most numbers of scripts are integers. So Lua is compiled to call these functions instead of `sprintf` and `strtod`.
 */
#undef sprintf
#undef strtod
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "host.h"

int format_number(char *text, double number, int digits) {
  /* With fewer digits than the precision, `%g` writes an integer in full. */
  double limit = digits >= 17 ? 1e17 : digits >= 14 ? 1e14 : 1;
  if (!(fabs(number) < limit) || number != trunc(number)) return snprintf(text, number_bytes, "%.*g", digits, number);
  char reversed[20];
  int count = 0, length = 0;
  unsigned long long left = (unsigned long long)fabs(number);
  do reversed[count++] = (char)('0' + left % 10);
  while (left /= 10);
  if (signbit(number)) text[length++] = '-';
  while (count) text[length++] = reversed[--count];
  text[length] = 0;
  return length;
}

int quick_sprintf(char *text, const char *format, ...) {
  va_list values;
  va_start(values, format);
  int length = strcmp(format, "%.14g") ? vsprintf(text, format, values) : format_number(text, va_arg(values, double), 14);
  va_end(values);
  return length;
}

double quick_strtod(const char *text, char **end) {
  const char *first = text + (*text == '-'), *at = first;
  unsigned long long whole = 0;
  for (; *at >= '0' && *at <= '9' && at - first < 18; at++) whole = whole * 10 + (unsigned)(*at - '0');
  /* In JSON, a number ends at one of these characters. */
  if (at == first || (*at && *at != ',' && *at != ']' && *at != '}')) return strtod(text, end);
  *end = (char *)at;
  return first == text ? (double)whole : -(double)whole;
}
