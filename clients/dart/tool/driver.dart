/// The driver for the conformance suite; see tests/clients/README.md.
library;

import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'src/lines.dart';

void main() => serve(['store', 'presence'], _Driver.new);

final class _Driver extends App implements Store {
  _Driver(Fields command)
    : _stored = command['store'] as Fields?,
      super(command) {
    _client = SkeinClient(
      Uri.parse(command['url'] as String),
      getToken: () async => await ask('token') as String,
      store: _stored == null ? null : this,
      heartbeatInterval: Duration(milliseconds: command['heartbeat_ms'] as int),
    );
  }

  final Fields? _stored;
  final _channels = <String, SkeinChannel>{};
  late final SkeinClient _client;

  @override
  Future<String?> read(String key) async => _stored![key] as String?;

  @override
  Future<void> write(String key, String? value) async =>
      report('store', {'key': key, 'value': _stored![key] = value});

  @override
  void perform(Fields command) {
    switch (command) {
      case {'do': 'connect'}:
        _client.connect();
      case {'do': 'disconnect'}:
        _client.disconnect();
      case {
        'do': 'join',
        'topic': final String topic,
        'params': final Fields params,
      }:
        _join(topic, params);
      case {'do': 'leave', 'topic': final String topic}:
        _channels[topic]!.leave();
      case {
        'do': 'send',
        'topic': final String topic,
        'payload': final Fields payload,
      }:
        _follow(
          payload,
          Future.sync(() => _channels[topic]!.send('message', payload)),
        );
    }
  }

  void _join(String topic, Fields params) {
    final channel = _channels[topic] = _client.join(
      topic,
      params: params,
      onLoad: () => ask('load', {'topic': topic}),
      onRestore: (message) => _follow(message.payload, message.response),
    );
    channel.states.listen((state) {
      if (state is ChannelJoined) report('joined', {'topic': topic});
      if (state is ChannelClosed) report('closed', {'topic': topic});
    });
    channel.messages
        .where((message) => message.event == 'message')
        .listen(
          (message) =>
              report('message', {'topic': topic, 'payload': message.payload}),
        );
    channel.presences.listen(
      (list) => report('presence', {
        'topic': topic,
        'keys': [...list.keys],
      }),
    );
  }

  void _follow(Fields payload, Future<Object?> response) => unawaited(
    response.then(
      (response) => report('sent', {'id': payload['id'], 'response': response}),
      onError: (Object error) => report('failed', {
        'id': payload['id'],
        'reason': error is SendException ? error.reason : '$error',
      }),
    ),
  );
}
