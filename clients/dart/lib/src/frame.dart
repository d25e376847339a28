import 'dart:convert';
import 'dart:typed_data';

import 'exceptions.dart';

/// A frame from the server, in version 2.0.0 of the Phoenix protocol.
final class Frame {
  Frame._(
    this.joinRef,
    this.ref,
    this.topic,
    this.event,
    this.payload,
    this.size,
  );

  /// Reads a text or binary message, or throws a [FormatException].
  factory Frame.decode(Object data) {
    if (data is Uint8List) return Frame._binary(data);
    if (jsonDecode(data as String) case [
      final String? joinRef,
      final String? ref,
      final String topic,
      final String event,
      final Object? payload,
    ]) {
      return Frame._(joinRef, ref, topic, event, payload, data.length);
    }
    throw const FormatException('The text is not a Phoenix frame');
  }

  factory Frame._binary(Uint8List data) {
    const invalid = FormatException('The bytes are not a Phoenix frame');
    // A push, a reply and a broadcast differ in their number of fields.
    const counts = {0: 3, 1: 4, 2: 2};
    final count = counts[data.firstOrNull];
    if (count == null || data.length <= count) throw invalid;
    final fields = <String>[];
    var offset = 1 + count;
    for (final length in data.sublist(1, offset)) {
      if (offset + length > data.length) throw invalid;
      fields.add(utf8.decode(data.sublist(offset, offset += length)));
    }
    final bytes = data.sublist(offset);
    return switch (fields) {
      [final topic, final event] => Frame._(
        null,
        null,
        topic,
        event,
        bytes,
        data.length,
      ),
      [final joinRef, final topic, final event] => Frame._(
        joinRef,
        null,
        topic,
        event,
        bytes,
        data.length,
      ),
      [final joinRef, final ref, final topic, final status] => Frame._(
        joinRef,
        ref,
        topic,
        'phx_reply',
        {'status': status, 'response': bytes},
        data.length,
      ),
      _ => throw invalid,
    };
  }

  final String? joinRef;
  final String? ref;
  final String topic;
  final String event;
  final Object? payload;

  /// The length of the frame as it has arrived.
  final int size;

  /// Whether the edge has found a user other than that of the connection.
  bool get isAboutUser => event == 'phx_reply'
      ? const {
          'another user',
          'token of another user',
        }.contains(Reply(payload).reason)
      : event == 'skein:user' && ref == null;

  /// Whether the edge has paced the close that follows, so no pause is needed.
  bool get announcesMove => topic == 'phoenix' && event == 'skein:move';
}

/// The payload of a `phx_reply`.
extension type Reply(Object? _payload) {
  static const _temporaryReasons = {
    'unavailable',
    'overloaded',
    'timeout',
    'earlier push failed',
    'unmatched topic',
    'token expired',
  };

  String get status => _payload.member<String>('status') ?? 'error';

  Object? get response => _payload.member<Object>('response');

  String get reason => response.member<String>('reason') ?? status;

  bool get isOk => status == 'ok';

  RejectedException get rejection =>
      RejectedException(reason, status, response);

  /// Whether a repetition of the push can succeed.
  bool get isTemporary =>
      status == 'error' && _temporaryReasons.contains(reason);
}

/// Reads JSON whose shape is not certain.
extension Json on Object? {
  /// The member [name], if this is an object and the member is a [T].
  T? member<T extends Object>(String name) {
    final json = this;
    final value = json is Map<String, Object?> ? json[name] : null;
    return value is T ? value : null;
  }
}

/// Encodes a payload, or throws an [ArgumentError].
///
/// It refuses what would make an edge close the connection instead of
/// replying, because each repetition would do that again.
String encodePayload(Map<String, Object?> payload) {
  try {
    final text = jsonEncode(payload);
    checkJson(jsonDecode(text), 'payload');
    return text;
  } on JsonUnsupportedObjectError catch (error) {
    throw ArgumentError('Cannot be encoded as JSON: $error', 'payload');
  }
}

/// Throws an [ArgumentError] unless edges accept [json], the argument [name].
void checkJson(Object? json, String name, [int level = 1]) {
  if (json is String &&
      json.runes.any((rune) => rune >= 0xd800 && rune <= 0xdfff)) {
    throw ArgumentError(
      'Has half a surrogate pair; cut text only between characters',
      name,
    );
  }
  final children = switch (json) {
    List<Object?>() => json,
    Map<String, Object?>() => [...json.keys, ...json.values],
    _ => null,
  };
  if (children == null) return;
  if (level > 512) throw ArgumentError('Has more than 512 levels', name);
  for (final child in children) {
    checkJson(child, name, level + 1);
  }
}

/// Throws an [ArgumentError] unless a client may push [event].
void checkEvent(String event) {
  checkJson(event, 'event');
  if (event.isEmpty || event.startsWith('phx_')) {
    throw ArgumentError.value(
      event,
      'event',
      'Must not be empty or begin with "phx_"',
    );
  }
}
