/* The little JSON that the library needs. No function reads past a zero byte. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "internal.h"

#define SPACE " \t\r\n"

/* Returns the position after the string that starts at p. */
static const char *skip_string(const char *p)
{
	for (p++; *p && *p != '"'; p++)
		if (*p == '\\' && p[1])
			p++;
	return *p ? p + 1 : p;
}

const char *strake__member(const char *object, const char *name)
{
	size_t length = strlen(name);
	int depth = 0;
	for (const char *p = object; p && *p;) {
		if (*p == '"') {
			const char *key = p + 1, *end = skip_string(p);
			p = end + strspn(end, SPACE);
			if (depth == 1 && *p == ':' && end == key + length + 1 && memcmp(key, name, length) == 0)
				return p + 1 + strspn(p + 1, SPACE);
			continue;
		}
		if (*p == '{' || *p == '[')
			depth++;
		else if ((*p == '}' || *p == ']') && --depth == 0)
			break;
		p++;
	}
	return NULL;
}

uint64_t strake__number(const char *object, const char *name)
{
	const char *value = strake__member(object, name);
	return value ? strtoull(value, NULL, 10) : 0;
}

/* Decodes the escape sequence after a backslash at *p into UTF-8, and returns its length. */
static size_t unescape(const char **p, char out[3])
{
	static const char letters[] = "bfnrt", bytes[] = "\b\f\n\r\t";
	unsigned code;
	int digits;
	char c = *(*p)++;
	if (c != 'u' || sscanf(*p, "%4x%n", &code, &digits) != 1) {
		const char *letter = strchr(letters, c);
		out[0] = letter ? bytes[letter - letters] : c;
		return 1;
	}
	*p += digits;
	size_t n = code < 0x80 ? 1 : code < 0x800 ? 2 : 3;
	for (size_t i = n - 1; i > 0; i--, code >>= 6)
		out[i] = (char)(0x80 | (code & 0x3f));
	out[0] = (char)(code | (n == 1 ? 0 : n == 2 ? 0xc0 : 0xe0));
	return n;
}

void strake__string(const char *object, const char *name, char *to, size_t size)
{
	const char *p = strake__member(object, name);
	size_t used = 0;
	if (p && *p++ == '"') {
		while (*p && *p != '"') {
			char piece[3] = {*p++};
			size_t n = piece[0] == '\\' && *p ? unescape(&p, piece) : 1;
			if (used + n >= size)
				break;
			memcpy(to + used, piece, n);
			used += n;
		}
	}
	to[used] = 0;
}

static void quote(FILE *out, const char *text)
{
	fputc('"', out);
	for (const unsigned char *p = (const unsigned char *)text; *p; p++) {
		if (*p < ' ' || *p == '"' || *p == '\\')
			fprintf(out, "\\u%04x", *p);
		else
			fputc(*p, out);
	}
	fputc('"', out);
}

char *strake__json(const char *format, ...)
{
	char *text;
	size_t length;
	FILE *out = open_memstream(&text, &length);
	if (!out)
		return NULL;
	va_list args;
	va_start(args, format);
	for (const char *p = format; *p; p++) {
		if (*p != '%')
			fputc(*p, out);
		else if (*++p == 'q')
			quote(out, va_arg(args, const char *));
		else if (*p == 'u')
			fprintf(out, "%u", va_arg(args, unsigned));
		else if (*p == 'b')
			fputs(va_arg(args, unsigned) ? "true" : "false", out);
		else
			fputs(va_arg(args, const char *), out);
	}
	va_end(args);
	bool failed = ferror(out);
	if (fclose(out) != 0 || failed) {
		free(text);
		return NULL;
	}
	return text;
}
