package milena.kafka;

import java.util.ArrayList;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * A JSON value: a map, a list, a string, a {@code Long}, a {@code Double}, a boolean or null. A
 * library would be a dependency, and could conflict with the user's version of it.
 */
record Json(Object value) {
  /** Throws a {@link RuntimeException} if the text is no JSON. */
  static Json parse(String text) {
    return new Json(new Parser(text).value());
  }

  /** Returns an object with these names and values, without the fields that are null. */
  static Map<String, Object> fields(Object... namesAndValues) {
    Map<String, Object> fields = new LinkedHashMap<>();
    for (int i = 0; i < namesAndValues.length; i += 2) {
      if (namesAndValues[i + 1] != null) {
        fields.put((String) namesAndValues[i], namesAndValues[i + 1]);
      }
    }
    return fields;
  }

  /** Writes bytes as base64. The result has only ASCII characters. */
  static String write(Object value) {
    if (value instanceof Map<?, ?> map) {
      return map.entrySet().stream()
          .map(field -> write(field.getKey()) + ":" + write(field.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    } else if (value instanceof List<?> list) {
      return list.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
    } else if (value instanceof byte[] bytes) {
      return '"' + Base64.getEncoder().encodeToString(bytes) + '"';
    } else if (value instanceof Number number && !Double.isFinite(number.doubleValue())) {
      throw new IllegalArgumentException("the control protocol has no number " + number);
    } else if (value == null || value instanceof Number || value instanceof Boolean) {
      return String.valueOf(value);
    }
    StringBuilder quoted = new StringBuilder("\"");
    for (char c : value.toString().toCharArray()) {
      boolean isPlain = c >= ' ' && c <= '~' && c != '"' && c != '\\';
      quoted.append(isPlain ? String.valueOf(c) : String.format("\\u%04x", (int) c));
    }
    return quoted.append('"').toString();
  }

  @SuppressWarnings("unchecked")
  Map<String, Object> map() {
    return (Map<String, Object>) value;
  }

  Json get(String name) {
    return new Json(map().get(name));
  }

  Json at(int index) {
    return new Json(((List<?>) value).get(index));
  }

  String text(String name) {
    return (String) map().get(name);
  }

  boolean flag(String name) {
    return (Boolean) map().get(name);
  }

  Long number(String name) {
    return (Long) map().get(name);
  }

  Integer integer(String name) {
    return get(name).integer();
  }

  Integer integer() {
    return value == null ? null : Math.toIntExact((Long) value);
  }

  byte[] bytes(String name) {
    return text(name) == null ? null : Base64.getDecoder().decode(text(name));
  }

  <T> List<T> list(String name, Function<Json, T> convert) {
    return ((List<?>) map().get(name)).stream().map(Json::new).map(convert).toList();
  }

  private static final class Parser {
    private final String text;
    private int at;

    Parser(String text) {
      this.text = text;
    }

    Object value() {
      if (take("{")) {
        Map<String, Object> map = new LinkedHashMap<>();
        while (!take("}")) {
          expect(map.isEmpty() ? "" : ",");
          String name = (String) value();
          expect(":");
          map.put(name, value());
        }
        return map;
      } else if (take("[")) {
        List<Object> list = new ArrayList<>();
        while (!take("]")) {
          expect(list.isEmpty() ? "" : ",");
          list.add(value());
        }
        return list;
      } else if (take("\"")) {
        return string();
      } else if (take("true")) {
        return true;
      } else if (take("false")) {
        return false;
      }
      return take("null") ? null : number();
    }

    private Object number() {
      int start = at;
      while ("+-.0123456789eE".indexOf(text.charAt(at)) >= 0) {
        at++;
      }
      try {
        return Long.valueOf(text.substring(start, at));
      } catch (NumberFormatException notAnInteger) {
        return Double.valueOf(text.substring(start, at));
      }
    }

    private String string() {
      StringBuilder string = new StringBuilder();
      for (char c = text.charAt(at++); c != '"'; c = text.charAt(at++)) {
        if (c != '\\') {
          string.append(c);
        } else if (text.charAt(at) == 'u') {
          string.append((char) Integer.parseInt(text, at + 1, at + 5, 16));
          at += 5;
        } else {
          string.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(at++))));
        }
      }
      return string.toString();
    }

    private boolean take(String token) {
      while (Character.isWhitespace(text.charAt(at))) {
        at++;
      }
      boolean isNext = text.startsWith(token, at);
      at += isNext ? token.length() : 0;
      return isNext;
    }

    private void expect(String token) {
      if (!take(token)) {
        throw new IllegalArgumentException("expected " + token + " at " + at);
      }
    }
  }
}
